/** The earlier values of a znode, and the way to put one back. */

import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { Repair, type Send } from './action.js';
import type { Znode, ZnodeValue } from './api.js';
import { useAnswer } from './requests.js';
import { Excerpt, Pending, Table, Text, When } from './widgets.js';
import { targetOf } from './znode-changes.js';

type PastValue = ZnodeValue & { readonly zxid: number };

interface ValuesPage {
  readonly values: readonly PastValue[];
  readonly next: number | null;
  /** False if the ensemble no longer has the older ones. */
  readonly isWhole: boolean;
}

interface HistoryProps {
  readonly znode: Znode;
  readonly onChanged: () => void;
}

/** Each value takes a search of the ensemble's logs, so they load only once you open it. */
export function ZnodeHistory(props: HistoryProps): JSX.Element {
  const [isOpen, setOpen] = useState(false);
  return (
    <details onToggle={({ currentTarget }) => setOpen(currentTarget.open)}>
      <summary>History</summary>
      {isOpen && <Values {...props} />}
    </details>
  );
}

function Values({ znode, onChanged }: HistoryProps): JSX.Element {
  const { path, stat } = znode;
  const [before, setBefore] = useState<number | undefined>(undefined);
  // The list stays as it is while you read it, so that a busy znode does not move its buttons.
  const { answer, problem, again } = useAnswer<ValuesPage>('znodes.values', { path, before });
  if (answer === null) return <Pending answer={answer} problem={problem} />;
  const showNewest = (): void => {
    setBefore(undefined);
    again();
  };
  const restore =
    (zxid: number) =>
    async (send: Send): Promise<void> => {
      await send('znodes.restore', { ...targetOf(znode), zxid }, { asksFirst: true });
      onChanged();
      showNewest();
    };
  return (
    <>
      <Table
        caption={`Values of ${path}`}
        heads={['Version', 'Written', 'Data', 'Actions']}
        numbers={[0]}
        keys={answer.values.map(({ zxid }) => String(zxid))}
        rows={answer.values.map((value) => [
          value.stat.version,
          <When key="written" ms={value.stat.mtime} />,
          <Excerpt key="data" value={value.data ?? undefined} />,
          value.stat.mzxid === stat.mzxid ? (
            'current'
          ) : (
            <Repair key="restore" label="Restore" act={restore(value.zxid)}>
              <p>
                This replaces version {stat.version} with the value of version {value.stat.version}
                {value.encoding === 'base64' && ', shown in base64'}
                {value.isCut && '. Only its beginning is shown'}:
              </p>
              <Text label="Earlier data" text={value.data ?? ''} />
            </Repair>
          ),
        ])}
      />
      <div class="actions pager">
        {!answer.isWhole && <small>The ensemble keeps no older values.</small>}
        {answer.values[0]?.stat.mzxid !== stat.mzxid && (
          <button type="button" class="small" onClick={showNewest}>
            Show the newest values
          </button>
        )}
        {answer.next !== null && (
          <button type="button" class="small" onClick={() => setBefore(answer.next ?? undefined)}>
            Older
          </button>
        )}
      </div>
    </>
  );
}
