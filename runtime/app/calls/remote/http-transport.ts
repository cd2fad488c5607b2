/**
 * Turns calls into requests of the HTTP API. A call waits while no process serves it, and is repeated for the next process if that
 * cannot make it count twice.
 *
 * The last parameter of each method is for a call that this process's own runtime has begun, and has left open in its stop.
 */

import { withTextIn } from '../../../../core/events/envelope/text-data.ts';
import { stringifyData } from '../../../../core/kit/deep-data.ts';
import { wallMs } from '../../../kit/clock.ts';
import { type HttpLink, RuntimeConnectionError } from '../link/http-link.ts';
import { type Outcome, valueIn } from '../link/messages.ts';
import { storedUntil } from '../operations/publish-queue.ts';
import { OPERATIONS, type OperationName, type ParamsOf, type ResultOf, routeOf } from '../operations/table.ts';
import type { PublishCall, RequestLimits, RequestParams, Transport } from '../operations/transport.ts';

/** Null, for all calls or for one: the next owner cannot tell what was stored. */
type Outcomes = readonly (Outcome | null)[] | null;

export class HttpTransport implements Transport {
  readonly link: HttpLink;

  constructor(link: HttpLink) {
    this.link = link;
  }

  async perform<Name extends OperationName>(
    name: Name,
    params: ParamsOf<Name>,
    signal?: AbortSignal,
    onStored?: () => void,
    { isRepeated = false } = {},
  ): Promise<ResultOf<Name>> {
    const { inStop, isLong } = OPERATIONS[name];
    const body = stringifyData(params);
    const repeat = inStop === 'repeats' ? () => body : undefined;
    const options = { repeat, isRepeated, signal, isLong, onStored };
    return valueIn(await this.link.call<Outcome<ResultOf<Name>>>(routeOf(name), body, options));
  }

  async request(params: RequestParams, limits: RequestLimits, { isRepeated = false } = {}): Promise<unknown> {
    const body = stringifyData(params);
    const repeat = params.onDuplicate === 'reply' ? () => body : undefined;
    return valueIn(await this.link.request(body, { ...limits, repeat, isRepeated }));
  }

  /** Resolves once the events are stored or refused. With `acknowledge`, that is before the response. */
  async publish(topic: string, calls: readonly PublishCall[], firstSentMs?: number): Promise<void> {
    const fields = fieldsOf(topic, calls);
    const sentMs = firstSentMs ?? wallMs();
    // With this time, the next owner finds the events that are stored already (requests/repeated-publish.ts).
    const repeatedBody = (): string => `{${fields},"firstSentMs":${sentMs}}`;
    const repeat = this.link.isJoined ? repeatedBody : undefined;
    const isRepeated = firstSentMs !== undefined;
    const body = isRepeated ? repeatedBody() : `{${fields}}`;
    const { response } = await new Promise<{ response: Promise<Outcomes> }>((resolve) => {
      const onStored = (): void => resolve({ response });
      const options = { repeat, isRepeated, isLong: true, onStored };
      const response = this.link.call<Outcomes>('runtime.publish', body, options);
      response.then(onStored, onStored);
    });
    for (const [at, call] of calls.entries())
      call.resolve(storedUntil(response.then((outcomes) => checkOutcome(topic, outcomes?.[at]))));
  }
}

/** `records` is left out unless it is needed, which is rare. */
function fieldsOf(topic: string, calls: readonly PublishCall[]): string {
  const lists = calls.map(({ json, text }) => (text === undefined ? json : withTextIn(json, text)));
  const fields = `"topic":${JSON.stringify(topic)},"calls":[${lists.join()}]`;
  if (calls.every(({ records }) => records === undefined)) return fields;
  return `${fields},"records":[${calls.map(({ records = 'null' }) => records).join()}]`;
}

function checkOutcome(topic: string, outcome: Outcome | null | undefined): void {
  if (outcome == null) {
    const why = 'only a log topic shows what was stored, and not for plain records';
    const message = `the owner ended during the publish, and ${why}: ${topic} may have the events`;
    throw new RuntimeConnectionError('CONNECTION_LOST', message);
  }
  valueIn(outcome);
}
