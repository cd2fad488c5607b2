/**
 * A model on loopback that speaks OpenAI's chat completions. "search …" and "refund …" call those tools, and "fail …" is refused twice.
 * Like a real model, it never gives the same answer twice.
 */

import { once } from 'node:events';
import { createServer, type ServerResponse } from 'node:http';
import { json } from 'node:stream/consumers';
import { setTimeout as pause } from 'node:timers/promises';
import { z } from 'zod';

const Body = z.object({ messages: z.array(z.object({ role: z.string(), content: z.string().nullish() })) });

export interface Call extends z.infer<typeof Body> {
  readonly question: string;
  readonly atMs: number;
  isOpen: boolean;
  /** Set once all of it is sent. */
  answer?: string;
}

export class MockModel {
  readonly calls: Call[] = [];
  ending = 'These words arrive one by one, so you have time to reload the page, press Stop or restart the server.';
  /** Runs before each word. */
  pace = (_call: Call, _word: number): unknown => pause(150);
  isOverloaded = (_call: Call) => false;
  readonly #server = createServer({ keepAliveTimeout: 600_000 }, (request, response) => {
    json(request)
      .then((body) => this.#respond(Body.parse(body), response))
      .catch(() => response.destroy());
  });

  /** @returns its URL */
  async listen(port = 0): Promise<string> {
    await once(this.#server.listen(port, '127.0.0.1'), 'listening');
    return `http://127.0.0.1:${z.object({ port: z.number() }).parse(this.#server.address()).port}`;
  }

  close(): void {
    this.#server.close().closeAllConnections();
  }

  callsFor(question: string): Call[] {
    return this.calls.filter((call) => call.question.includes(question));
  }

  async #respond({ messages }: z.infer<typeof Body>, response: ServerResponse) {
    const question = messages.findLast(({ role }) => role === 'user')?.content ?? '';
    const call: Call = { messages, question, atMs: performance.now(), isOpen: true };
    const number = this.calls.push(call);
    response.on('close', () => (call.isOpen = false));
    const refuse = (status: number, message: string) =>
      response.writeHead(status, { 'retry-after': '1' }).end(JSON.stringify({ error: { message } }));
    if (this.isOverloaded(call)) return refuse(429, 'too many requests');
    if (/\bfail\b/.test(question) && this.callsFor(question).length <= 2) return refuse(402, 'the credit is used up');

    response.writeHead(200, { 'content-type': 'text/event-stream' });
    const send = (delta: object, finish_reason?: string) =>
      response.write(`data: ${JSON.stringify({ choices: [{ delta, finish_reason }] })}\n\n`);
    const result = messages.at(-1)?.role === 'tool' ? messages.at(-1)?.content : undefined;
    const [, name, rest] = /^(search|refund) (.*)/.exec(question) ?? [];
    if (name && !result) {
      const input = JSON.stringify(name === 'search' ? { query: rest } : { order: rest });
      send({ tool_calls: [{ index: 0, id: `call-${number}`, function: { name, arguments: input } }] }, 'tool_calls');
    } else {
      const found = result ? `${result.split('.')[0]} (${result.length} characters). ` : '';
      const answer = `Answer ${number} to “${question}”. ${found}${this.ending}`;
      for (const [word, content] of answer.split(/(?= )/).entries()) {
        await this.pace(call, word);
        if (!call.isOpen) return;
        send({ content });
      }
      send({}, 'stop');
      call.answer = answer;
    }
    return response.end('data: [DONE]\n\n');
  }
}

if (process.argv[1] === import.meta.filename) console.log(`the model is at ${await new MockModel().listen(4010)}`);
