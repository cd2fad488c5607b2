/** The form that starts a run or a job. */

import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { StartResponse } from '#runtime/app/api/requests/run-calls.js';
import { Action, Opener, type Send } from './action.js';
import { newId } from './api.js';
import { KeyLink } from './key-search.js';
import { parseData } from './publish.js';
import { go } from './route.js';
import { Field, TextArea } from './widgets.js';

export function StartRun({ pipeline }: { readonly pipeline: string }): JSX.Element {
  return (
    <Opener label="Start a run" title={`Start a run of ${pipeline}`} look="main">
      {() => <StartForm pipeline={pipeline} />}
    </Opener>
  );
}

/** A draft keeps its id until you edit it. So its run is started once, whichever process gets a repeat. */
function StartForm({ pipeline }: { readonly pipeline: string }): JSX.Element {
  const [draft, setDraft] = useState(() => ({ id: newId(), key: '', data: '', replace: false }));
  const [refused, setRefused] = useState<StartResponse | null>(null);
  const edit = (change: Partial<typeof draft>): void => setDraft((before) => ({ ...before, ...change, id: newId() }));
  const editKey = (key: string): void => {
    edit({ key, replace: false });
    setRefused(null);
  };
  const start = async (send: Send): Promise<void> => {
    const { id, key, data, replace } = draft;
    const event = data.trim() === '' ? {} : { data: parseData(data) };
    const params = { pipeline, id, key: key.trim() || undefined, event, replace };
    const response = await send<StartResponse>('runs.start', params);
    if (response.existing === undefined) go('key', { key: response.key });
    else setRefused(response);
  };
  return (
    <div class="start-form">
      <div class="fields">
        <Field label="Key" placeholder="Generated, if you leave it empty" value={draft.key} onValue={editKey} />
      </div>
      <TextArea label="Input, as JSON" placeholder="Optional" value={draft.data} onValue={(data) => edit({ data })} />
      <Action key={draft.id} kind="main" act={start}>
        Start run
      </Action>
      {refused?.existing !== undefined && (
        <div class="notice warn" role="alert">
          <b>Nothing was started.</b> The key <KeyLink name={refused.key} /> already has a run, which is{' '}
          {refused.existing.phase}. {adviceFor(refused.existing)}
          {refused.existing.canReplace && (
            <label class="check">
              <input type="checkbox" checked={draft.replace} onChange={() => edit({ replace: !draft.replace })} />
              Replace that run and its result
            </label>
          )}
        </div>
      )}
    </div>
  );
}

function adviceFor({ isOpen, canReplace }: NonNullable<StartResponse['existing']>): string {
  if (canReplace) return 'Choose another key, or tick this box and start again.';
  return isOpen ? 'Choose another key.' : 'Choose another key: without restart, a workflow runs each key once.';
}
