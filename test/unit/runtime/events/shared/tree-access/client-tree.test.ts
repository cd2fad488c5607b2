/** The tree for generators, over clients that do what the test says: what is asked of them, and what becomes of it. */

import type { TreeAccess, TreeCommit } from '../../../../../../core/hooks/tree-access.ts';
import { CompactedError, EnsembleError } from '../../../../../../core/kit/errors.ts';
import { VirtualClock } from '../../../../../../runtime/app/testing.ts';
import type { CommitListener, ZnodeCommit } from '../../../../../../runtime/client/operations/following.ts';
import { clientTree, PATHS_MAX } from '../../../../../../runtime/events/shared/tree-access/client-tree.ts';
import { COMMITS_MAX, PROGRESS_MS } from '../../../../../../runtime/events/shared/tree-access/follow-tree.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('runtime/events/shared/tree-access');

interface Follow {
  readonly path: string;
  readonly since: number;
  readonly listener: CommitListener;
  isStopped: boolean;
  reached: number;
}

/** Client number n of the test. Its znodes: path to children. */
class FakeClient {
  state = 'connected';
  lastZxid = 0;
  readonly calls: string[] = [];
  readonly follows: Follow[] = [];
  readonly znodes: ReadonlyMap<string, readonly string[]>;
  /** Codes that calls fail with, in turn. */
  readonly failures: ConstructorParameters<typeof EnsembleError>[0][] = [];

  constructor(znodes: ReadonlyMap<string, readonly string[]>) {
    this.znodes = znodes;
  }

  async sync(path: string): Promise<void> {
    this.#call(`sync ${path}`);
    this.lastZxid = 70;
  }

  async getData(path: string) {
    this.#call(`data ${path}`, path);
    return { data: Buffer.from(path), stat: { version: 1, mzxid: 5 } };
  }

  async getChildren(path: string) {
    this.#call(`children ${path}`, path);
    return { children: this.znodes.get(path) ?? [], stat: { pzxid: 6 } };
  }

  followCommits(path: string, listener: CommitListener, { since = -1 }: { readonly since?: number }): () => void {
    this.#call(`follow ${path} since ${since}`);
    const follow: Follow = { path, since, listener, isStopped: false, reached: since };
    this.follows.push(follow);
    listener.onBegin?.(() => follow.reached);
    return () => {
      follow.isStopped = true;
    };
  }

  get last(): Follow {
    const follow = this.follows.at(-1);
    assert.ok(follow);
    return follow;
  }

  expire(): void {
    this.state = 'lost';
    this.last.listener.onEnd(new EnsembleError('SESSION_EXPIRED'));
  }

  #call(name: string, path?: string): void {
    this.calls.push(name);
    const code = this.failures.shift();
    if (code !== undefined) throw new EnsembleError(code);
    if (path !== undefined && !this.znodes.has(path)) throw new EnsembleError('NO_NODE', path);
  }
}

function start(znodes: Readonly<Record<string, readonly string[]>> = {}) {
  const clients: FakeClient[] = [];
  const clock = new VirtualClock();
  const connect = () => {
    const client = new FakeClient(new Map(Object.entries(znodes)));
    clients.push(client);
    return client as unknown as ReturnType<Parameters<typeof clientTree>[0]['connect']>;
  };
  const tree = clientTree({ connect, clock, random: () => 0 });
  const stop = new AbortController();
  return { clients, clock, tree, stop };
}

function commit(zxid: number, ...paths: string[]): ZnodeCommit {
  const changes = paths.map((path) => ({ type: 'changed', path, data: null, version: 1 }) as const);
  return { zxid, timeMs: 9, coalesced: false, changes };
}

const texts = (commits: readonly TreeCommit[]) => {
  return commits.map(({ zxid, changes }) => `${zxid} ${changes.map(({ path }) => path).join(' ')}`.trim());
};

/** Pulls as a generator does; what it got is in `told`, and how it ended in `end`. */
function pull(tree: TreeAccess, since: number, { signal }: AbortController, path = '/a') {
  const told: string[] = [];
  const end = (async () => {
    for await (const commits of tree.follow({ path, since }, signal)) told.push(...texts(commits));
    return 'ended';
  })().catch((error: unknown) => error);
  return { told, end };
}

const turn = () => new Promise((resolve) => setImmediate(resolve));

t('commits are reported as they come, and the follow ends with its consumer', async () => {
  const { clients, tree, stop } = start();
  const { told, end } = pull(tree, 5, stop);
  await turn();
  const [client] = clients;
  assert.equal(client?.calls, ['sync /', 'follow /a since 5']);
  client?.last.listener.onCommit(commit(7, '/a'));
  client?.last.listener.onCommit(commit(8, '/a/b', '/a/c'));
  await turn();
  assert.equal(told, ['7 /a', '8 /a/b /a/c']);
  stop.abort();
  await end;
  assert.ok(client?.last.isStopped);
});

t('after a full buffer, the remaining commits are requested from the last one that fitted', async () => {
  const { clients, tree, stop } = start();
  const commits = tree.follow({ path: '/a', since: 0 }, stop.signal)[Symbol.asyncIterator]();
  const first = commits.next();
  await turn();
  const [client] = clients;
  client?.last.listener.onCommit(commit(1, '/a'));
  assert.equal((await first).value?.length, 1);
  // Nobody pulls meanwhile.
  for (let zxid = 2; zxid < COMMITS_MAX + 50; zxid += 1) client?.last.listener.onCommit(commit(zxid, '/a'));
  assert.ok(client?.last.isStopped, 'it stops following at the bound');
  const gathered: readonly TreeCommit[] = (await commits.next()).value;
  assert.equal([gathered.length, gathered.at(-1)?.zxid], [COMMITS_MAX, COMMITS_MAX + 1]);
  const rest = commits.next();
  await turn();
  assert.is(client.last.since, COMMITS_MAX + 1);
  client.last.listener.onCommit(commit(COMMITS_MAX + 2, '/a'));
  assert.equal(texts((await rest).value), [`${COMMITS_MAX + 2} /a`]);
  stop.abort();
});

t('after an expired session, a new one catches up first and continues from the last commit', async () => {
  const { clients, tree, stop } = start();
  const { told } = pull(tree, 5, stop);
  await turn();
  clients[0]?.last.listener.onCommit(commit(7, '/a'));
  clients[0]?.expire();
  await turn();
  assert.equal(clients[1]?.calls, ['sync /', 'follow /a since 7']);
  clients[1]?.last.listener.onCommit(commit(9, '/a'));
  await turn();
  assert.equal(told, ['7 /a', '9 /a']);
  stop.abort();
});

t('commits that are no longer remembered end it with CompactedError, and a refusal ends it too', async () => {
  for (const error of [new CompactedError('/a', { since: 7, oldestZxid: 90 }), new EnsembleError('UNIMPLEMENTED')]) {
    const { clients, tree, stop } = start();
    const { told, end } = pull(tree, 5, stop);
    await turn();
    clients[0]?.last.listener.onCommit(commit(7, '/a'));
    clients[0]?.last.listener.onEnd(error);
    assert.is(await end, error);
    assert.equal(told, ['7 /a']);
  }
});

t('a client that was closed is not replaced', async () => {
  const { clients, tree, stop } = start();
  const { end } = pull(tree, 5, stop);
  await turn();
  clients[0]?.last.listener.onEnd(null);
  assert.match(String(await end), /client was closed/);
  assert.is(clients.length, 1);
});

t('without commits, progress is reported once for each step', async () => {
  const { clients, clock, tree, stop } = start();
  const { told } = pull(tree, 5, stop);
  await turn();
  await clock.advance(PROGRESS_MS);
  assert.equal(told, [], 'nothing has happened');
  const [client] = clients;
  assert.ok(client);
  client.last.reached = 40;
  await clock.advance(PROGRESS_MS);
  await clock.advance(PROGRESS_MS);
  assert.equal(told, ['40']);
  stop.abort();
});

t('reserved paths are not reported, and cannot be followed', async () => {
  const { clients, tree, stop } = start();
  const { told } = pull(tree, 5, stop, '/');
  await turn();
  clients[0]?.last.listener.onCommit(commit(7, '/threadkeeper/pipelines/p/checkpoint', '/a'));
  clients[0]?.last.listener.onCommit(commit(8, '/zookeeper/quota/a'));
  clients[0]?.last.listener.onCommit(commit(9, '/threadkeepers'));
  await turn();
  assert.equal(told, ['7 /a', '9 /threadkeepers']);
  stop.abort();
  for (const path of ['/threadkeeper', '/zookeeper/config']) {
    const refused = pull(tree, 5, new AbortController(), path);
    assert.match(String(await refused.end), /is reserved/);
  }
  assert.match(String(await pull(tree, 5, new AbortController(), 'a').end), /Path must start with/);
});

t('the latest zxid comes from the leader', async () => {
  const { clients, tree, stop } = start();
  assert.is(await tree.reached(stop.signal), 70);
  assert.is(clients[0]?.calls.at(-1), 'sync /');
});

t('a listing shows parents before children, without reserved and deleted znodes', async () => {
  const { tree, stop } = start({
    '/': ['b', 'zookeeper', 'threadkeeper', 'gone'],
    '/b': ['c'],
    '/b/c': [],
    '/zookeeper': [],
    '/threadkeeper': [],
  });
  const found: string[] = [];
  for await (const znodes of tree.list({ path: '/', recursive: true }, stop.signal)) {
    found.push(...znodes.map(({ path, children }) => `${path}: ${children.join(' ')}`));
  }
  assert.equal(found, ['/: b gone', '/b: c', '/b/c: ']);
  const alone: string[] = [];
  for await (const znodes of tree.list({ path: '/b', recursive: false }, stop.signal)) {
    alone.push(...znodes.map(({ path, mzxid, pzxid, version }) => `${path} ${mzxid} ${pzxid} ${version}`));
  }
  assert.equal(alone, ['/b 5 6 1']);
});

t('a listing that finds more than its bound ends with an error that says so', async () => {
  const children = Array.from({ length: PATHS_MAX + 1 }, (_, index) => String(index));
  const { tree, stop } = start({ '/a': children });
  const listing = tree.list({ path: '/a', recursive: true }, stop.signal)[Symbol.asyncIterator]();
  await assert.rejects(Promise.resolve(listing.next()), /\/a has more than 1000000 znodes to list at once/);
});

t('a listing waits while the ensemble is unavailable, and continues in a new session', async () => {
  const { clients, clock, tree, stop } = start({ '/a': [] });
  const pulled = tree.list({ path: '/a', recursive: true }, stop.signal)[Symbol.asyncIterator]().next();
  clients[0]?.failures.push('CONNECTION_LOSS');
  await clock.untilWaiting();
  const [first] = clients;
  assert.ok(first);
  first.failures.push('SESSION_EXPIRED');
  first.state = 'lost';
  await clock.advance(10_000);
  assert.equal((await pulled).value?.length, 1);
  assert.equal(clients[1]?.calls, ['sync /', 'data /a', 'children /a']);
});

t.run();
