/** A znode: data, Stat, ACL, watchers and the last change. */

import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { Offer } from './action.js';
import { type Mark, type Stat, urlOf, type Znode } from './api.js';
import { useAnswer } from './requests.js';
import { linkTo } from './route.js';
import { bytesText, Pending, Problem, pretty, Table, Text, When } from './widgets.js';
import { AclEditor, DataEditor, TreeChanges } from './znode-changes.js';
import { ZnodeHistory } from './znode-history.js';

const EVERY_MS = 2000;

export function isEphemeral(owner: string): boolean {
  return Number(owner) !== 0;
}

interface ZnodeView {
  readonly path: string;
  readonly at: number | null;
}

export function ZnodeDetails({ path, at }: ZnodeView): JSX.Element {
  const repeat = { everyMs: at === null ? EVERY_MS : 0 };
  const { answer, problem, again } = useAnswer<Znode>('znodes.read', { path, at: at ?? undefined }, repeat);
  const [edits, setEdits] = useState(0);
  if (answer === null) return <Pending answer={answer} problem={problem} />;
  const onEdited = (): void => {
    again();
    setEdits((count) => count + 1);
  };
  const { mzxid, pzxid, aversion } = answer.stat;
  return (
    <>
      <h2>Data</h2>
      <Problem text={problem && `This is out of date: ${problem}`} />
      <Data znode={answer} isPast={at !== null} onChanged={onEdited} />
      {at === null && <TreeChanges path={path} />}
      {at === null && <ZnodeHistory znode={answer} edits={edits} onChanged={onEdited} />}
      <Numbers stat={answer.stat} />
      {answer.acl !== null && <Permissions znode={answer} onChanged={again} />}
      {at === null && <Watchers path={path} />}
      {at === null && <Blame key={`${mzxid} ${pzxid} ${aversion}`} path={path} />}
    </>
  );
}

/** The znode as it was when you began to edit it, or null. */
function useEdited(onChanged: () => void) {
  const [edited, edit] = useState<Znode | null>(null);
  const onClose = (): void => {
    edit(null);
    onChanged();
  };
  return { edited, edit, onClose };
}

function Data({ znode, isPast, onChanged }: { znode: Znode; isPast: boolean; onChanged: () => void }): JSX.Element {
  const { path, data, encoding, isCut, stat } = znode;
  const { edited, edit, onClose } = useEdited(onChanged);
  const isText = encoding === 'utf8' || data === null;
  const download = (
    <a href={urlOf(`data?path=${encodeURIComponent(path)}`)} download>
      Download {bytesText(stat.dataLength)}
    </a>
  );
  if (znode.isDeleted) return <p class="quiet">This znode has been deleted since, so its data is not shown.</p>;
  if (edited !== null) return <DataEditor znode={edited} onClose={onClose} />;
  return (
    <>
      {data === null || data === '' ? (
        <p class="quiet">{data === null ? 'no data' : 'empty'}</p>
      ) : (
        <Text label="Data" text={isText ? pretty(data) : data} />
      )}
      <Problem text={znode.problem ? `Its readers refuse this value: ${znode.problem}` : null} />
      {encoding === 'base64' && <p class="quiet">Binary data, shown in base64.</p>}
      {isCut && <p class="quiet">Only the beginning is shown.</p>}
      <p>
        {!isPast && isText && !isCut && (
          <Offer>
            <button type="button" onClick={() => edit(znode)}>
              Edit
            </button>
          </Offer>
        )}{' '}
        {!isPast && download}
      </p>
    </>
  );
}

function Numbers({ stat }: { readonly stat: Stat }): JSX.Element {
  const rows: readonly (readonly [string, JSX.Element | string | number])[] = [
    ['created', <When key="ctime" ms={stat.ctime} />],
    ['changed', <When key="mtime" ms={stat.mtime} />],
    ['version', stat.version],
    ['children', stat.numChildren.toLocaleString()],
    ['czxid', stat.czxid],
    ['mzxid', stat.mzxid],
    ['pzxid', stat.pzxid],
    ['cversion', stat.cversion],
    ['aversion', stat.aversion],
  ];
  return (
    <>
      <h2>Stat</h2>
      <dl class="facts">
        {rows.map(([name, value]) => (
          <div key={name}>
            <dt>{name}</dt>
            <dd>{value}</dd>
          </div>
        ))}
        {isEphemeral(stat.ephemeralOwner) && (
          <div>
            <dt>ephemeral owner</dt>
            <dd>
              <a href={linkTo('sessions', { find: stat.ephemeralOwner })}>{stat.ephemeralOwner}</a>
            </dd>
          </div>
        )}
      </dl>
    </>
  );
}

function Permissions({ znode, onChanged }: { readonly znode: Znode; readonly onChanged: () => void }): JSX.Element {
  const { edited, edit, onClose } = useEdited(onChanged);
  return (
    <>
      <h2>ACL</h2>
      {edited === null ? (
        <>
          <Table
            caption="Permissions"
            heads={['Scheme', 'Id', 'Permissions']}
            rows={(znode.acl ?? []).map(({ scheme, id, perms }) => [scheme, id, perms])}
          />
          <Offer>
            <button type="button" onClick={() => edit(znode)}>
              Edit ACL
            </button>
          </Offer>
        </>
      ) : (
        <AclEditor znode={edited} onClose={onClose} />
      )}
    </>
  );
}

function Watchers({ path }: { readonly path: string }): JSX.Element {
  const { answer, problem } = useAnswer<readonly string[]>('znodes.watchers', { path }, { everyMs: 5000 });
  return (
    <>
      <h2>Watched by</h2>
      <Pending answer={answer} problem={problem} />
      {answer?.length === 0 && <p class="quiet">nobody</p>}
      <ul>
        {answer?.map((session) => (
          <li key={session}>
            <a href={linkTo('sessions', { find: session })}>session {session}</a>
          </li>
        ))}
      </ul>
    </>
  );
}

interface BlameAnswer {
  readonly created: Mark | null;
  readonly changed: Mark | null;
  readonly acl: Mark | null;
  readonly children: Mark | null;
}

function Blame({ path }: { readonly path: string }): JSX.Element {
  const { answer, problem } = useAnswer<BlameAnswer>('znodes.blame', { path });
  const marks =
    answer === null
      ? []
      : ([
          ['created', answer.created],
          ['changed', answer.changed],
          ['ACL changed', answer.acl],
          ['children changed', answer.children],
        ] as const);
  return (
    <>
      <h2>Last changes</h2>
      {problem !== null && <p class="quiet">{problem}</p>}
      {answer !== null && (
        <Table
          caption="Who changed the znode last"
          heads={['What', 'When', 'Session', 'Zxid']}
          rows={marks.flatMap(([what, mark]) =>
            mark === null ? [] : [[what, <When key="time" ms={mark.time} />, mark.session ?? 'unknown', mark.zxid]],
          )}
        />
      )}
    </>
  );
}
