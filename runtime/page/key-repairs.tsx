/** The changes that the key's screen offers. Each asks first, and shows a refusal in its dialog. */

import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { EraseResult } from '#core/events/erase/erase-plan.js';
import { Action, Opener, type Send } from './action.js';
import { type Params, TypedJson } from './api.js';
import { useAnswer } from './requests.js';
import { countText, Loading, Problem, TextArea } from './widgets.js';

interface StateProps {
  readonly pipeline: string;
  readonly name: string;
  readonly state: unknown;
}

export function EditState(props: StateProps): JSX.Element {
  return (
    <Opener label="Edit state" look="small">
      {(close) => <StateForm {...props} onDone={close} />}
    </Opener>
  );
}

function StateForm({ pipeline, name: key, state = null, onDone }: StateProps & { onDone: () => void }): JSX.Element {
  const [draft, setDraft] = useState(JSON.stringify(state, null, 2));
  const save = async (send: Send): Promise<void> => {
    await send('pipelines.setState', { pipeline, key, state: new TypedJson(draft), ifState: state });
    onDone();
  };
  return (
    <>
      <div class="consequence">
        <p>
          This replaces the state of {key} in {pipeline}, unless it has changed in the meantime. <code>null</code>{' '}
          deletes it.
        </p>
        <TextArea label="State, as JSON" value={draft} onValue={setDraft} />
      </div>
      <Action kind="main" act={save}>
        Save
      </Action>
    </>
  );
}

interface EraseProps {
  readonly name: string;
  readonly all: readonly string[];
}

export function Erase(props: EraseProps): JSX.Element {
  return (
    <Opener label="Erase" look="small danger">
      {(close) => <EraseForm {...props} onDone={close} />}
    </Opener>
  );
}

/** Customer 42 is not order 42, so you can leave out pipelines. */
function EraseForm({ name, all, onDone }: EraseProps & { onDone: () => void }): JSX.Element {
  const [spared, setSpared] = useState<readonly string[]>([]);
  const params = { keys: [name], pipelines: all.filter((one) => !spared.includes(one)) };
  const toggle = (one: string) => () =>
    setSpared(spared.includes(one) ? spared.filter((other) => other !== one) : [...spared, one]);
  return (
    <>
      <div class="consequence">
        <p>
          This removes the state, timers, tasks, entries, events, dead letters and timeline of <b>{name}</b>. You cannot
          undo it. A run is not undone: its open children are cancelled without undo, and keep their data.
        </p>
        {all.length > 1 && (
          <fieldset>
            <legend>Pipelines</legend>
            {all.map((one) => (
              <label key={one} class="check">
                <input type="checkbox" checked={!spared.includes(one)} onChange={toggle(one)} /> {one}
              </label>
            ))}
          </fieldset>
        )}
        <ErasePreview key={spared.join()} params={params} />
      </div>
      <Action kind="danger" act={(send) => send('erase', params).then(onDone)}>
        Erase permanently
      </Action>
    </>
  );
}

function ErasePreview({ params }: { readonly params: Params }): JSX.Element {
  const { answer, problem } = useAnswer<EraseResult>('erase', { ...params, dryRun: true });
  if (answer === null) return problem === null ? <Loading /> : <Problem text={problem} />;
  const found = answer.topics.filter(({ records }) => records > 0);
  return (
    <>
      <h3>What it erases</h3>
      <ul>
        {found.map(({ topic, records }) => (
          <li key={topic}>
            {countText(records, 'record')} in {topic}
          </li>
        ))}
        {found.length === 0 && <li>No local topic has records of this key.</li>}
      </ul>
      <h3>What stays</h3>
      <ul>
        {answer.left.map(({ detail }) => (
          <li key={detail}>{detail}</li>
        ))}
      </ul>
    </>
  );
}
