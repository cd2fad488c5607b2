/** The changes that the key's screen offers. Each asks first, and shows a refusal in its dialog. */

import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { EraseResult } from '#core/events/erase/erase-plan.js';
import { ask, type Params, TypedJson } from './api.js';
import { useAnswer } from './requests.js';
import { countText, Loading, Problem, Repair, TextArea } from './widgets.js';

export function EditState({
  pipeline,
  name: key,
  state,
}: {
  pipeline: string;
  name: string;
  state: unknown;
}): JSX.Element {
  // The state as it was when the dialog opened, so that a change since then is not overwritten.
  const [ifState, setIfState] = useState<unknown>(null);
  const [draft, setDraft] = useState('');
  const open = (): void => {
    setIfState(state ?? null);
    setDraft(JSON.stringify(state ?? null, null, 2));
  };
  const save = async () => await ask('pipelines.setState', { pipeline, key, state: new TypedJson(draft), ifState });
  return (
    <Repair label="Edit state" confirm="Save" act={save} onOpen={open}>
      <p>
        This replaces the state of {key} in {pipeline}, unless it has changed in the meantime. <code>null</code> deletes
        it.
      </p>
      <TextArea label="State, as JSON" value={draft} onValue={setDraft} />
    </Repair>
  );
}

/** Customer 42 is not order 42, so you can leave out pipelines. */
export function Erase({ name, all }: { readonly name: string; readonly all: readonly string[] }): JSX.Element {
  const [spared, setSpared] = useState<readonly string[]>([]);
  const params = { keys: [name], pipelines: all.filter((one) => !spared.includes(one)) };
  const toggle = (one: string) => () =>
    setSpared(spared.includes(one) ? spared.filter((other) => other !== one) : [...spared, one]);
  return (
    <Repair
      label="Erase"
      confirm="Erase permanently"
      kind="danger"
      act={() => ask('erase', params)}
      onOpen={() => setSpared([])}
    >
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
    </Repair>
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
