/** What you can do about a run's waits: send the event, end a sleep, or end the delay of its start. */

import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { Action, Opener, Repair, type Send } from './action.js';
import { parseData } from './publish.js';
import type { Step } from './run-step.js';
import { distanceText, TextArea } from './widgets.js';

export interface RunAddress {
  readonly pipeline: string;
  readonly topic: string;
  readonly key: string;
}

interface SendProps {
  readonly to: RunAddress;
  readonly wait: Step;
  readonly isHeld: boolean;
}

export function SendEvent(props: SendProps): JSX.Element {
  return (
    <Opener label="Send event" look="small">
      {(close) => <SendForm {...props} onDone={close} />}
    </Opener>
  );
}

function SendForm({
  to: { pipeline, topic, key },
  wait,
  isHeld,
  onDone,
}: SendProps & { onDone: () => void }): JSX.Element {
  const { name: type, match, nth, startedAtMs } = wait;
  const [data, setData] = useState(match === undefined ? '' : JSON.stringify(match, null, 2));
  const publish = async (send: Send): Promise<void> => {
    const event = data.trim() === '' ? {} : { data: parseData(data) };
    await send('runs.send', { pipeline, key, type, event, wait: { nth, startedAtMs } });
    onDone();
  };
  return (
    <>
      <div class="consequence">
        <p>
          This publishes <b>{type}</b> for <b>{key}</b> to the topic {topic}, whose other readers get it too.{' '}
          {isHeld
            ? 'The run is held, and may not continue before you retry it.'
            : 'The run continues with its next step.'}{' '}
          If the wait has a <code>match</code> or a <code>schema</code>, the data must fit it.
        </p>
        <TextArea label="Data, as JSON" placeholder="Optional" value={data} onValue={setData} />
      </div>
      <Action kind="main" act={publish}>
        Send event
      </Action>
    </>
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
    <Repair
      label="End sleep"
      act={(send) => send('runs.wake', { pipeline, key, sleep: name, nth, ifDueAtMs: dueAtMs })}
    >
      The sleep <b>{name}</b> ends now instead of {distanceText(dueAtMs)}, and the run continues with what follows it.
      If the sleep is a deadline in a race, it wins that race.
    </Repair>
  );
}

export function StartNow({ to: { pipeline, key }, dueAtMs }: WakeProps): JSX.Element {
  return (
    <Repair label="Start now" act={(send) => send('runs.wake', { pipeline, key, ifDueAtMs: dueAtMs })}>
      The run of <b>{key}</b> begins as soon as it has a slot, instead of {distanceText(dueAtMs)}.
    </Repair>
  );
}
