/** The changes of a znode. Each is for the version that you saw, and first shows what the process warns of. */

import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { Subtree } from '#runtime/app/api/requests/znode-changes.js';
import { Action, InSteps, Opener, type Send, Warnings } from './action.js';
import { type Acl, ApiError, ask, type Params, type Znode } from './api.js';
import { useAnswer } from './requests.js';
import { go } from './route.js';
import { countText, Field, Pending, Problem, Text, TextArea } from './widgets.js';

const ASKS_FIRST = { asksFirst: true };
const DELETIONS_AT_ONCE = 1000;
const PATHS_SHOWN = 10;

export function childOf(path: string, name: string): string {
  return path === '/' ? `/${name}` : `${path}/${name}`;
}

function targetOf({ path, stat: { version, czxid } }: Znode): Params {
  return { path, version, czxid };
}

interface EditorProps {
  /** As it was when you began to edit. */
  readonly znode: Znode;
  readonly onClose: () => void;
}

/** Writes over the version that you saw. If that is gone, `conflict` shows the new data, and the next write replaces that. */
export function useOverwrite(seen: Znode) {
  const [theirs, setTheirs] = useState<Znode | null>(null);
  const overwrite = async (send: Send, route: string, params: Params, onDone: () => void): Promise<void> => {
    try {
      await send(route, { ...targetOf(theirs ?? seen), ...params }, ASKS_FIRST);
      onDone();
    } catch (error) {
      if (!(error instanceof ApiError) || error.code !== 'BAD_VERSION') throw error;
      setTheirs(await ask<Znode>('znodes.read', { path: seen.path }));
    }
  };
  const conflict = theirs !== null && (
    <>
      <Problem text="Another client has changed this znode in the meantime. Its new data is below; confirm again to replace it." />
      <Text label="Current data" text={theirs.data ?? ''} />
    </>
  );
  return { current: theirs ?? seen, overwrite, conflict };
}

export function DataEditor({ znode, onClose }: EditorProps): JSX.Element {
  const [draft, setDraft] = useState(znode.data ?? '');
  const { overwrite, conflict } = useOverwrite(znode);
  const save = (send: Send) =>
    overwrite(send, 'znodes.write', { data: withLineEndsOf(znode.data ?? '', draft) }, onClose);
  return (
    <>
      <TextArea label={`Data of ${znode.path}`} value={draft} onValue={setDraft} />
      {conflict}
      <Action kind="main" act={save}>
        Save
      </Action>{' '}
      <button type="button" onClick={onClose}>
        Cancel
      </button>
    </>
  );
}

const LINE = /([^\r\n]*)(\r\n?|\n|$)/g;

/** A text area turns every line end into LF. A line that is still there gets its own back, and another line that of the first. */
function withLineEndsOf(original: string, edited: string): string {
  const ends = new Map<string, string[]>();
  for (const [, line = '', end = ''] of original.matchAll(LINE)) {
    if (!ends.has(line)) ends.set(line, []);
    if (end !== '') ends.get(line)?.push(end);
  }
  const [usual = '\n'] = /\r\n?|\n/.exec(original) ?? [];
  return edited.replace(LINE, (_, line, end) => line + (end && (ends.get(line)?.shift() ?? usual)));
}

export function AclEditor({ znode: { path, stat, acl }, onClose }: EditorProps): JSX.Element {
  const [draft, setDraft] = useState((acl ?? []).map(({ scheme, id, perms }) => `${scheme}:${id}:${perms}`).join('\n'));
  const save = async (send: Send): Promise<void> => {
    const entries = draft.split('\n').filter((line) => line.trim() !== '');
    await send(
      'znodes.acl',
      { path, acl: entries.map(parseAcl), version: stat.aversion, czxid: stat.czxid },
      ASKS_FIRST,
    );
    onClose();
  };
  return (
    <>
      <TextArea label="scheme:id:permissions, one per line" value={draft} onValue={setDraft} />
      <Action kind="main" act={save}>
        Save ACL
      </Action>{' '}
      <button type="button" onClick={onClose}>
        Cancel
      </button>
    </>
  );
}

/** The id is everything between the first colon and the last. */
function parseAcl(line: string): Acl {
  const [, scheme = line, id = '', perms = ''] = /^([^:]*):(.*):([^:]*)$/.exec(line.trim()) ?? [];
  return { scheme, id, perms };
}

export function TreeChanges({ path }: { readonly path: string }): JSX.Element {
  return (
    <div class="actions">
      <Opener label="New child" title={`New znode below ${path}`}>
        {() => <NewChild path={path} />}
      </Opener>
      {path !== '/' && (
        <Opener label="Delete" title={`Delete ${path}`} look="danger">
          {() => <Deletion path={path} />}
        </Opener>
      )}
    </div>
  );
}

function NewChild({ path }: { readonly path: string }): JSX.Element {
  const [name, setName] = useState('');
  const [data, setData] = useState('');
  const create = async (send: Send): Promise<void> => {
    const created = await send<{ readonly path: string }>(
      'znodes.create',
      { path: childOf(path, name), data },
      ASKS_FIRST,
    );
    go('tree', { path: created.path });
  };
  return (
    <>
      <Field label="Name" value={name} onValue={setName} />
      <TextArea label="Data" value={data} onValue={setData} />
      <Action kind="main" act={create} disabled={name === ''}>
        Create
      </Action>
    </>
  );
}

/** It deletes only the znodes that it has announced. If those have changed by the time that you confirm, it asks again. */
function Deletion({ path }: { readonly path: string }): JSX.Element {
  const first = useAnswer<Subtree>('znodes.subtree', { path });
  const [changed, setChanged] = useState<Subtree | null>(null);
  const [hasBegun, setBegun] = useState(false);
  const subtree = changed ?? first.answer;
  if (subtree === null) return <Pending {...first} />;

  const deleteSome = async (send: Send, paths: readonly string[], step: Record<'isFirst' | 'isLast', boolean>) => {
    const now = step.isFirst && !hasBegun ? await ask<Subtree>('znodes.subtree', { path }) : subtree;
    if (now !== subtree && JSON.stringify(now) !== JSON.stringify(subtree)) {
      setChanged(now);
      throw new Error(
        'Nothing was deleted, because the znode or its children have changed. Check them, and confirm again.',
      );
    }
    setBegun(true);
    await send('znodes.deletePaths', { path, paths });
    if (step.isLast) go('tree', { path: path.slice(0, path.lastIndexOf('/')) || '/' });
  };
  const below = subtree.paths.length - 1;
  return (
    <>
      <div class="consequence">
        <p>The znode is deleted{below > 0 && `, with ${countText(below, 'znode')} below it`}.</p>
        <ul>
          {subtree.paths
            .slice(-1 - PATHS_SHOWN, -1)
            .reverse()
            .map((one) => (
              <li key={one}>{one}</li>
            ))}
          {below > PATHS_SHOWN && <li>and {(below - PATHS_SHOWN).toLocaleString()} more</li>}
        </ul>
        <Warnings texts={subtree.warnings} />
      </div>
      <InSteps items={subtree.paths} size={DELETIONS_AT_ONCE} kind="danger" labelOf={() => 'Delete'} act={deleteSome} />
    </>
  );
}
