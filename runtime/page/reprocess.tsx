/** The button that computes a pipeline's results again. It shows what that deletes and repeats, before you can confirm. */

import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { ReprocessOptions, ReprocessReport } from '#core/events/reprocess/report.js';
import { Opener } from './action.js';
import { Confirmation } from './confirmation.js';
import { Check, countText, Field } from './widgets.js';

const [ALL, LEFT, TIME, END] = ['The first event', 'The oldest event that is left', 'A time', 'The end'] as const;

interface ReprocessProps {
  readonly pipeline: string;
  readonly onDone: () => void;
}

export function Reprocess({ pipeline, onDone }: ReprocessProps): JSX.Element {
  return (
    <Opener label="Reprocess" title={`Reprocess ${pipeline}`} onClose={onDone}>
      {(close) => <Form pipeline={pipeline} onDone={close} />}
    </Opener>
  );
}

function Form({ pipeline, onDone }: ReprocessProps): JSX.Element {
  const [start, setStart] = useState<string>(ALL);
  const [time, setTime] = useState('');
  const [countLate, setCountLate] = useState(false);
  const [downstream, setDownstream] = useState(false);
  const from = fromOf(start, time);
  // The preview names each later pipeline that keeps its state, so the box is a decision either way.
  const params = { pipeline, from, ...(countLate && { countLate }), downstream };
  return (
    <div class="previewed">
      <div class="form">
        <Field label="Read again from" list={[ALL, LEFT, TIME, END]} value={start} onValue={setStart} />
        {start === TIME && <Field label="Stored since" type="datetime-local" value={time} onValue={setTime} />}
      </div>
      <Check isOn={countLate} onChange={setCountLate} label="Count late events: close nothing until all are read" />
      <Check isOn={downstream} onChange={setDownstream} label="Also compute the later pipelines with state again" />
      {from === null ? (
        <p class="quiet">Choose a time.</p>
      ) : (
        <Confirmation
          label="Reprocess"
          route="pipelines.reprocess"
          params={params}
          linesOf={consequencesOf}
          act={(send) => send('pipelines.reprocess', params).then(onDone)}
        />
      )}
    </div>
  );
}

/** Null while the time is missing. Without a start, the process refuses if retention has removed events. */
function fromOf(start: string, time: string): ReprocessOptions['from'] | null {
  if (start === TIME) return time === '' ? null : { timeMs: Math.max(0, new Date(time).getTime()) };
  return start === ALL ? undefined : start === LEFT ? 'start' : 'end';
}

/** All steps of a stream are one operator. */
function operatorText(name: string): string {
  return name === 'steps' ? 'all its steps' : `operator ${name}`;
}

function consequencesOf({ downstream, deletes, reads, results }: ReprocessReport) {
  const { keys, timers, waitingEvents, operators } = deletes;
  return [
    downstream &&
      (downstream.length > 0 ? `Also computes ${downstream.join(', ')} again.` : 'No later pipeline has state.'),
    operators.length > 0 && `Deletes the state and the watermarks of ${operators.map(operatorText).join(', ')}.`,
    keys > 0 && `Deletes the state of ${countText(keys, 'key')}.`,
    timers > 0 && `Deletes the timers of ${countText(timers, 'key')}.`,
    waitingEvents > 0 && `Deletes ${countText(waitingEvents, 'waiting event')}.`,
    ...reads.map(({ topic, offsets }) => `Reads up to ${countText(offsets, 'event')} of topic ${topic} again.`),
    ...results.map(({ topic, pipelines, groups }) => {
      const readers = [...pipelines.map((name) => `pipeline ${name}`), ...groups.map((name) => `group ${name}`)];
      return `Writes results to topic ${topic} again${readers.length > 0 ? `, for ${readers.join(', ')}` : ''}.`;
    }),
  ];
}
