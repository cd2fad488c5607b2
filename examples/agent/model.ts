/** One call of the model, as the body of a step. */

import { createOpenAICompatible } from '@ai-sdk/openai-compatible';
import { APICallError, type ModelMessage, streamText, type ToolSet } from 'ai';
import { UnavailableError } from 'threadkeeper/plugin';
import type { StepContext } from 'threadkeeper/workflow';

const { MODEL = 'mock', MODEL_URL = 'http://127.0.0.1:4010', MODEL_KEY } = process.env;
const model = createOpenAICompatible({ name: 'model', baseURL: MODEL_URL, apiKey: MODEL_KEY })(MODEL);

export const MODEL_STEP = { limiter: 'model', attempts: 2, timeoutMs: 600_000, abortOnCancel: true };

export async function ask({ signal, write }: StepContext, messages: ModelMessage[], tools: ToolSet = {}) {
  // The step retries and logs, so the SDK does neither.
  const result = streamText({ model, messages, tools, abortSignal: signal, maxRetries: 0, onError() {} });
  for await (const part of result.fullStream) {
    if (part.type === 'text-delta') write(part.text);
    if (part.type === 'error' || part.type === 'tool-error') throw classify(part.error);
  }
  return { text: await result.text, calls: await result.staticToolCalls };
}

function classify(error: unknown) {
  if (!APICallError.isInstance(error) || !error.isRetryable) return error;
  const retryAfterMs = 1000 * (Number(error.responseHeaders?.['retry-after']) || 1);
  return new UnavailableError(error.message, { retryAfterMs });
}
