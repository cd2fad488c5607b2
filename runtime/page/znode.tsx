/** A znode: data, Stat, ACL, watchers and the last change. */

import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { type Acl, ApiError, ask, type Mark, type Stat, urlOf, type Znode } from './api.js';
import { useAnswer } from './requests.js';
import { go, linkTo } from './route.js';
import { Action, bytesText, Dialog, Field, Pending, Problem, pretty, Table, Text, TextArea, When } from './widgets.js';

export function childOf(path: string, name: string): string {
  return path === '/' ? `/${name}` : `${path}/${name}`;
}

export function isEphemeral(owner: string): boolean {
  return Number(owner) !== 0;
}

interface ZnodeView {
  readonly path: string;
  readonly at: number | null;
}

export function ZnodeDetails({ path, at }: ZnodeView): JSX.Element {
  const { answer, problem, again } = useAnswer<Znode>('znodes.read', { path, ...(at === null ? {} : { at }) });
  if (answer === null) return <Pending answer={answer} problem={problem} />;
  return (
    <>
      <h2>Data</h2>
      <Data znode={answer} isPast={at !== null} onChanged={again} />
      {at === null && <Changes znode={answer} />}
      <Numbers stat={answer.stat} />
      {answer.acl !== null && <AclEditor acl={answer.acl} znode={answer} onChanged={again} />}
      {at === null && <Watchers path={path} />}
      {at === null && <Blame path={path} />}
    </>
  );
}

function Data({ znode, isPast, onChanged }: { znode: Znode; isPast: boolean; onChanged: () => void }): JSX.Element {
  const { path, data, encoding, isCut, stat } = znode;
  const [draft, setDraft] = useState<string | null>(null);
  const isText = encoding === 'utf8' || data === null;
  const download = (
    <a href={urlOf(`data?path=${encodeURIComponent(path)}`)} download>
      Download {bytesText(stat.dataLength)}
    </a>
  );
  if (draft !== null) return <Editor {...{ path, stat, draft, setDraft, onChanged }} />;
  return (
    <>
      {data === null || data === '' ? (
        <p class="quiet">{data === null ? 'no data' : 'empty'}</p>
      ) : (
        <Text label="Data" text={isText ? pretty(data) : data} />
      )}
      {encoding === 'base64' && <p class="quiet">Binary data, shown in base64.</p>}
      {isCut && <p class="quiet">Only the beginning is shown.</p>}
      <p>
        {!isPast && isText && !isCut && (
          <button type="button" onClick={() => setDraft(data ?? '')}>
            Edit
          </button>
        )}{' '}
        {!isPast && download}
      </p>
    </>
  );
}

interface EditorProps {
  readonly path: string;
  readonly stat: Stat;
  readonly draft: string;
  readonly setDraft: (draft: string | null) => void;
  readonly onChanged: () => void;
}

/** Saves only if the version has not changed. Otherwise it shows the new data first. */
function Editor({ path, stat, draft, setDraft, onChanged }: EditorProps): JSX.Element {
  const [version, setVersion] = useState(stat.version);
  const [theirs, setTheirs] = useState<string | null>(null);
  const save = async (): Promise<void> => {
    try {
      await ask('znodes.write', { path, data: draft, version });
      setDraft(null);
      onChanged();
    } catch (error) {
      if (!(error instanceof ApiError) || error.code !== 'BAD_VERSION') throw error;
      const found = await ask<Znode>('znodes.read', { path });
      setTheirs(found.data ?? '');
      setVersion(found.stat.version);
    }
  };
  return (
    <>
      <TextArea label={`Data of ${path}`} value={draft} onValue={setDraft} />
      {theirs !== null && (
        <>
          <Problem text="Another client has changed this znode in the meantime. Its new data is below; save again to replace it." />
          <Text label="Current data" text={theirs} />
        </>
      )}
      <Action kind="main" act={save}>
        Save
      </Action>{' '}
      <button type="button" onClick={() => setDraft(null)}>
        Cancel
      </button>
    </>
  );
}

function Changes({ znode }: { readonly znode: Znode }): JSX.Element {
  const { path, stat } = znode;
  const [open, setOpen] = useState<'create' | 'delete' | null>(null);
  const [name, setName] = useState('');
  const [data, setData] = useState('');
  const close = (): void => setOpen(null);
  const create = async (): Promise<void> => {
    const created = await ask<{ readonly path: string }>('znodes.create', { path: childOf(path, name), data });
    close();
    go('tree', { path: created.path });
  };
  const remove = async (): Promise<void> => {
    await ask('znodes.delete', { path, version: -1, recursive: stat.numChildren > 0 });
    close();
    go('tree', { path: path.slice(0, path.lastIndexOf('/')) || '/' });
  };
  return (
    <p>
      <button type="button" onClick={() => setOpen('create')}>
        New child
      </button>{' '}
      {path !== '/' && (
        <button type="button" class="danger" onClick={() => setOpen('delete')}>
          Delete
        </button>
      )}
      {open === 'create' && (
        <Dialog title={`New znode below ${path}`} onClose={close}>
          <Field label="Name" value={name} onValue={setName} />
          <TextArea label="Data" value={data} onValue={setData} />
          <Action kind="main" act={create} disabled={name === ''}>
            Create
          </Action>
        </Dialog>
      )}
      {open === 'delete' && (
        <Dialog title={`Delete ${path}`} onClose={close}>
          <p>
            {stat.numChildren === 0
              ? 'The znode is deleted.'
              : `The znode is deleted with its ${stat.numChildren.toLocaleString()} children and all below them.`}
          </p>
          <Action kind="danger" act={remove}>
            Delete
          </Action>
        </Dialog>
      )}
    </p>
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

function AclEditor({
  acl,
  znode,
  onChanged,
}: {
  acl: readonly Acl[];
  znode: Znode;
  onChanged: () => void;
}): JSX.Element {
  const [draft, setDraft] = useState<string | null>(null);
  const save = async (): Promise<void> => {
    const entries = (draft ?? '').split('\n').filter((line) => line.trim() !== '');
    await ask('znodes.acl', { path: znode.path, acl: entries.map(parseAcl), version: znode.stat.aversion });
    setDraft(null);
    onChanged();
  };
  return (
    <>
      <h2>ACL</h2>
      {draft === null ? (
        <>
          <Table
            caption="Permissions"
            heads={['Scheme', 'Id', 'Permissions']}
            rows={acl.map(({ scheme, id, perms }) => [scheme, id, perms])}
          />
          <button type="button" onClick={() => setDraft(acl.map(aclText).join('\n'))}>
            Edit ACL
          </button>
        </>
      ) : (
        <>
          <TextArea label="scheme:id:permissions, one per line" value={draft} onValue={setDraft} />
          <Action kind="main" act={save}>
            Save ACL
          </Action>{' '}
          <button type="button" onClick={() => setDraft(null)}>
            Cancel
          </button>
        </>
      )}
    </>
  );
}

function aclText({ scheme, id, perms }: Acl): string {
  return `${scheme}:${id}:${perms}`;
}

/** The id is everything between the first colon and the last. */
function parseAcl(line: string): Acl {
  const [, scheme = line, id = '', perms = ''] = /^([^:]*):(.*):([^:]*)$/.exec(line.trim()) ?? [];
  return { scheme, id, perms };
}

function Watchers({ path }: { readonly path: string }): JSX.Element {
  const { answer, problem } = useAnswer<readonly string[]>('znodes.watchers', { path });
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
