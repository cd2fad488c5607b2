/** A key's entries, by page. A value may have megabytes, so it is loaded only when you open it. */

import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { EntryPreview } from '#runtime/app/api/requests/key-requests.js';
import { usePages } from './pages.js';
import { useAnswer, useSettled } from './requests.js';
import { Dialog, Field, Loading, Pending, pretty, Text } from './widgets.js';

const PAGE = 10;
const [ASCENDING, DESCENDING] = ['First to last', 'Last to first'];

export function Entries({ pipeline, name: key }: { readonly pipeline: string; readonly name: string }): JSX.Element {
  const [typed, setTyped] = useState('');
  const [order, setOrder] = useState(ASCENDING);
  const [opened, setOpened] = useState<string | null>(null);
  const params = { pipeline, key, prefix: useSettled(typed), reverse: order === DESCENDING, limit: PAGE };
  const { items, isFirst, problem, pager } = usePages<EntryPreview>('keys.entries', params, {
    address: `entries.${pipeline}`,
  });
  return (
    <section class="block" aria-label={`Entries in ${pipeline}`}>
      <h4>Entries</h4>
      <div class="form toolbar">
        <Field label="Name starts with" type="search" placeholder="All entries" value={typed} onValue={setTyped} />
        <Field label="Order" list={[ASCENDING, DESCENDING]} value={order} onValue={setOrder} />
      </div>
      <Pending answer={items} problem={problem} />
      <ul class="changes entries">
        {items?.map(({ name, preview }) => (
          <li key={name}>
            <button type="button" class="link" onClick={() => setOpened(name)}>
              {name}
            </button>
            <code>{preview}</code>
          </li>
        ))}
      </ul>
      {items?.length === 0 && <p class="quiet">{isFirst ? 'No entry matches.' : 'No more entries.'}</p>}
      {pager}
      {opened !== null && (
        <Dialog title={opened} onClose={() => setOpened(null)}>
          <Value params={{ pipeline, key, name: opened }} />
        </Dialog>
      )}
    </section>
  );
}

function Value({ params }: { readonly params: Record<'pipeline' | 'key' | 'name', string> }): JSX.Element {
  const { answer, problem } = useAnswer<{ readonly json: string | null }>('keys.entry', params);
  if (answer === null) return problem === null ? <Loading /> : <Pending answer={answer} problem={problem} />;
  return answer.json === null ? <p>This entry has been deleted.</p> : <Text label="Value" text={pretty(answer.json)} />;
}
