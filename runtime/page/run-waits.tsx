/** What you can do about a run's waits: send the event, end a sleep, or end the delay of its start. */

import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { ask } from './api.js';
import { parseData } from './publish.js';
import { distanceText, Repair, TextArea } from './widgets.js';

export interface RunAddress {
  readonly pipeline: string;
  readonly topic: string;
  readonly key: string;
}

interface SendProps {
  readonly to: RunAddress;
  readonly type: string;
  readonly match: object | undefined;
  readonly isHeld: boolean;
}

export function SendEvent({ to, type, match, isHeld }: SendProps): JSX.Element {
  const [typed, setData] = useState<string | null>(null);
  const data = typed ?? (match === undefined ? '' : JSON.stringify(match, null, 2));
  const send = async (): Promise<void> => {
    const event = { type, partitionkey: to.key, data: data.trim() === '' ? undefined : parseData(data) };
    await ask('events.produce', { topic: to.topic, events: [event] });
  };
  return (
    <Repair label="Send event" act={send}>
      <p>
        This publishes <b>{type}</b> for <b>{to.key}</b> to the topic {to.topic}, whose other readers get it too.{' '}
        {isHeld
          ? 'The run is held, and may not continue before you retry it.'
          : 'The run continues with its next step.'}{' '}
        If the wait has a <code>match</code> or a <code>schema</code>, the data must fit it.
      </p>
      <TextArea label="Data, as JSON" placeholder="Optional" value={data} onValue={setData} />
    </Repair>
  );
}

interface WakeProps {
  readonly to: RunAddress;
  readonly dueAtMs: number;
}

export function EndSleep({
  to,
  dueAtMs,
  name,
  nth,
}: WakeProps & { name: string; nth: number | undefined }): JSX.Element {
  const { pipeline, key } = to;
  return (
    <Repair label="End sleep" act={() => ask('runs.wake', { pipeline, key, sleep: name, nth })}>
      The sleep <b>{name}</b> ends now instead of {distanceText(dueAtMs)}, and the run continues with what follows it.
      If the sleep is a deadline in a race, it wins that race.
    </Repair>
  );
}

export function StartNow({ to: { pipeline, key }, dueAtMs }: WakeProps): JSX.Element {
  return (
    <Repair label="Start now" act={() => ask('runs.wake', { pipeline, key })}>
      The run of <b>{key}</b> begins as soon as it has a slot, instead of {distanceText(dueAtMs)}.
    </Repair>
  );
}
