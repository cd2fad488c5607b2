/** A lock or an election as its holder and its waiters, instead of one znode for each. */

import type { JSX } from 'preact';
import type { ReplicaConnections } from '#runtime/app/services/ensemble/ensemble.js';
import type { LockLine } from './api.js';
import { useAnswer } from './requests.js';
import { linkTo } from './route.js';
import { countText, Facts, When } from './widgets.js';

/** The last part of a contender's path, as core/client/recipes/contender.ts reads it. */
const CONTENDER = /\/[^/]*(?:-lock-|-latch-|__(?:WRIT|READ|lock|rlock)__)-?\d{9,10}$/;

export function FoldedLock({ line, onUnfold }: { line: LockLine; onUnfold: () => void }): JSX.Element {
  const { isElection, first, holders, waiters } = line;
  const holder = (
    <>
      {first.stat === null ? 'It has just left' : <Session id={first.stat.ephemeralOwner} />}
      {holders > 1 && ` and ${(holders - 1).toLocaleString()} more`}
    </>
  );
  return (
    <section aria-label="Holder and waiters">
      <h2>{isElection ? 'Election' : 'Lock'}</h2>
      <div class="card padded">
        <Facts
          facts={[
            [isElection ? 'Leader' : 'Holder', holder],
            ['It asked at', <When key="asked" ms={first.stat?.ctime ?? null} />],
            ['Waiters', waiters.toLocaleString()],
          ]}
        />
      </div>
      <button type="button" class="small" onClick={onUnfold}>
        Show {countText(holders + waiters, 'znode')}
      </button>
    </section>
  );
}

function Session({ id }: { readonly id: string }): JSX.Element {
  const { answer } = useAnswer<readonly ReplicaConnections[]>('sessions.list');
  const peer = answer?.flatMap(({ connections }) => connections).find(({ session }) => session === id)?.peer;
  return (
    <>
      {peer !== undefined && <div>{peerText(peer)}</div>}
      <a href={linkTo('sessions', { find: id })}>session {id}</a>
    </>
  );
}

export function peerText(peer: string): string {
  return peer.endsWith(':0') ? 'this process' : peer;
}

/** A session's ephemeral znodes. All that it has in the line of one lock lead to that lock. */
export function Ephemerals({ paths }: { readonly paths: readonly string[] }): JSX.Element {
  const shown = new Set(paths.map((path) => path.replace(CONTENDER, '') || '/'));
  return (
    <ul class="list">
      {Array.from(shown, (path) => (
        <li key={path}>
          {!paths.includes(path) && <span class="quiet">holds or waits for </span>}
          <a href={linkTo('tree', { path })}>{path}</a>
        </li>
      ))}
    </ul>
  );
}
