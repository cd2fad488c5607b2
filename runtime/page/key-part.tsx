/** What one pipeline has of a key now: its labels, state or run, timers, tasks, stream and entries. */

import type { JSX } from 'preact';
import type { KeyPart } from '#runtime/app/api/requests/key-requests.js';
import { Repair, type Send } from './action.js';
import { Icon } from './icons.js';
import { Entries } from './key-entries.js';
import { EditState } from './key-repairs.js';
import { Run } from './key-run.js';
import { Stream } from './key-stream.js';
import { Tasks } from './key-tasks.js';
import { linkTo } from './route.js';
import { RunActions } from './run-actions.js';
import { RunLog } from './run-log.js';
import { isRun } from './run-step.js';
import { distanceText, timeText } from './widgets.js';

interface PartProps {
  readonly name: string;
  readonly part: KeyPart;
}

export function Part({
  name: key,
  part,
  title,
  hasStream,
}: PartProps & { title: string; hasStream: boolean }): JSX.Element {
  const { pipeline, topic, state, timers, labels, hasTasks, hasEntries } = part;
  const run = isRun(state) ? state : null;
  const [name, table] = title.split('/');
  const stored = (
    <>
      <section class="json" aria-label={`State in ${pipeline}`} tabIndex={0}>
        {state === undefined ? <p class="quiet">No state.</p> : <pre>{JSON.stringify(state, null, 2)}</pre>}
      </section>
      {labels !== undefined && (
        <div class="block">
          <h4>Labels</h4>
          <ul class="list labels" aria-label={`Labels in ${pipeline}`}>
            {Object.entries(labels).map(([name, value]) => (
              <li key={name} class={name === 'problem' ? 'warn' : 'quiet'}>
                {name} <b>{value}</b>
              </li>
            ))}
          </ul>
        </div>
      )}
    </>
  );
  const entries = hasEntries && <Entries pipeline={pipeline} name={key} />;
  return (
    <article class="card part" aria-label={title}>
      <header>
        <h3>
          <a href={run === null ? linkTo('pipelines', { name, table }) : linkTo('runs', { pipeline })}>{title}</a>
        </h3>
        <div class="actions">
          {part.run && <RunActions pipeline={pipeline} run={part.run} />}
          <EditState pipeline={pipeline} name={key} state={state} />
        </div>
      </header>
      {run === null ? (
        stored
      ) : (
        <Run run={run} preview={part.run?.preview} phase={part.run?.phase ?? null} address={{ pipeline, topic, key }}>
          {stored}
          {entries}
        </Run>
      )}
      {/* A run's timers are the plugin's. Firing one would time out whichever wait is next. */}
      {run === null && timers.length > 0 && <Timers name={key} part={part} />}
      {hasTasks && <Tasks pipeline={pipeline} name={key} areSteps={run !== null} isJob={run?.isJob === true} />}
      {hasStream && <Stream pipeline={pipeline} name={key} />}
      <RunLog part={part} />
      {run === null && entries}
    </article>
  );
}

function Timers({ name: key, part: { pipeline, timers } }: PartProps): JSX.Element {
  const end = (name: string, atMs: number, by: string) => (send: Send) =>
    send('keys.endTimer', { pipeline, key, name, atMs, by });
  return (
    <ul class="list timers" aria-label={`Timers in ${pipeline}`}>
      {timers.map(({ name, atMs }) => (
        <li key={name}>
          <Icon name="schedules" />
          <p>
            <b>{name}</b>
            <small title={timeText(atMs)}>due {distanceText(atMs)}</small>
          </p>
          <div class="actions">
            <Repair label="Fire now" act={end(name, atMs, 'fire')}>
              Timer {name} fires now instead of {distanceText(atMs)}.
            </Repair>
            <Repair label="Cancel timer" kind="danger" act={end(name, atMs, 'cancel')}>
              Timer {name} will not fire.
            </Repair>
          </div>
        </li>
      ))}
    </ul>
  );
}
