/** The earlier values of a znode, and the way to put one back. */

import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { Action, Opener } from './action.js';
import type { Znode, ZnodeValue } from './api.js';
import { useAnswer } from './requests.js';
import { Pending, Table, When } from './widgets.js';
import { useOverwrite } from './znode-changes.js';

type PastValue = ZnodeValue & { readonly zxid: number };

interface ValuesPage {
  readonly values: readonly PastValue[];
  readonly next: number | null;
  /** False if the ensemble no longer has the older ones. */
  readonly isWhole: boolean;
}

interface HistoryProps {
  readonly znode: Znode;
  /** Grows with each change that you make, and the list then begins again with the newest value. */
  readonly edits: number;
  readonly onChanged: () => void;
}

/** Each value takes a search of the ensemble's logs, so they load only once you open it. */
export function ZnodeHistory(props: HistoryProps): JSX.Element {
  const [isOpen, setOpen] = useState(false);
  return (
    <details onToggle={({ currentTarget }) => setOpen(currentTarget.open)}>
      <summary>History</summary>
      {isOpen && <Values key={props.edits} {...props} />}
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
  return (
    <>
      <Table
        caption={`Values of ${path}`}
        heads={['Version', 'Written', 'Data', 'Actions']}
        stacks
        keys={answer.values.map(({ zxid }) => String(zxid))}
        rows={answer.values.map((value) => [
          value.stat.version,
          <When key="written" ms={value.stat.mtime} />,
          <PastData key="data" value={value} />,
          value.stat.mzxid === stat.mzxid ? (
            'current'
          ) : (
            <Opener key="restore" label="Restore" look="small">
              {() => <Restore znode={znode} value={value} onDone={onChanged} />}
            </Opener>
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

function PastData({ value: { data, encoding, isCut } }: { readonly value: PastValue }): JSX.Element {
  return (
    <div class="past-data">
      <section tabIndex={0}>
        <pre>{data}</pre>
      </section>
      {encoding === 'base64' && <small>Binary data, shown in base64. </small>}
      {isCut && <small>Only the beginning is shown.</small>}
    </div>
  );
}

function Restore({ znode, value, onDone }: { znode: Znode; value: PastValue; onDone: () => void }): JSX.Element {
  const { current, overwrite, conflict } = useOverwrite(znode);
  return (
    <>
      <div class="consequence">
        <p>
          This replaces version {current.stat.version} with the value of version {value.stat.version}:
        </p>
        <PastData value={value} />
        {conflict}
      </div>
      <Action kind="main" act={(send) => overwrite(send, 'znodes.restore', { zxid: value.zxid }, onDone)}>
        Restore
      </Action>
    </>
  );
}
