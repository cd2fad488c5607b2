/** The changes that the key's screen offers. Each asks first, and shows a refusal in its dialog. */

import type { ComponentChildren, JSX } from 'preact';
import { useState } from 'preact/hooks';
import { ask } from './api.js';
import { useAnswer } from './requests.js';
import { Action, countText, Dialog, Loading, Problem, TextArea } from './widgets.js';

interface RepairProps {
  readonly label: string;
  /** The label of the confirming button. Default: `label`. */
  readonly confirm?: string;
  readonly kind?: 'main' | 'danger';
  readonly act: () => Promise<unknown>;
  readonly onOpen?: () => void;
  /** What it will do. */
  readonly children: ComponentChildren;
}

export function Repair({ label, confirm = label, kind = 'main', act, onOpen, children }: RepairProps): JSX.Element {
  const [isOpen, setOpen] = useState(false);
  const open = (): void => {
    onOpen?.();
    setOpen(true);
  };
  return (
    <>
      <button type="button" class="small" onClick={open}>
        {label}
      </button>
      {isOpen && (
        <Dialog title={label} onClose={() => setOpen(false)}>
          <div class="consequence">{children}</div>
          <Action kind={kind} act={() => act().then(() => setOpen(false))}>
            {confirm}
          </Action>
        </Dialog>
      )}
    </>
  );
}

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
  const save = async () => await ask('pipelines.setState', { pipeline, key, state: JSON.parse(draft), ifState });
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

interface EraseReport {
  readonly pipelines: readonly string[];
  readonly topics: readonly { readonly topic: string; readonly records: number }[];
  readonly left: readonly { readonly detail: string }[];
}

export function Erase({ name }: { readonly name: string }): JSX.Element {
  return (
    <Repair label="Erase" confirm="Erase permanently" kind="danger" act={() => ask('erase', { keys: [name] })}>
      <ErasePreview name={name} />
    </Repair>
  );
}

function ErasePreview({ name }: { readonly name: string }): JSX.Element {
  const { answer, problem } = useAnswer<EraseReport>('erase', { keys: [name], dryRun: true });
  if (answer === null) return problem === null ? <Loading /> : <Problem text={problem} />;
  return (
    <>
      <p>
        This removes the state, timers, events, dead letters and timeline of <b>{name}</b> from{' '}
        {answer.pipelines.join(', ')}. You cannot undo it.
      </p>
      <ul>
        {answer.topics.map(({ topic, records }) => (
          <li key={topic}>
            {countText(records, 'record')} in {topic}
          </li>
        ))}
      </ul>
      {answer.left.length > 0 && <h3>Not erased</h3>}
      <ul>
        {answer.left.map(({ detail }) => (
          <li key={detail}>{detail}</li>
        ))}
      </ul>
    </>
  );
}
