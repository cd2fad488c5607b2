/**
 * Coordination in a test topology: values in its `MapZnodes`, and lines and groups in memory. Topologies that share their znodes
 * share those too, as processes do. No session is ever lost.
 */

import type { Stat } from '../../core/ensemble/index.ts';
import type { WatchedZnode } from '../../core/hooks/tree-access.ts';
import { NO_SESSION } from '../../core/kit/ids.ts';
import { SerialQueue } from '../../core/kit/serial-queue.ts';
import type { Group, Line, Recipes, Turn } from '../app/calls/coordination/recipes.ts';
import type { ZnodeStore } from '../app/calls/operations/znode-host.ts';
import type { ZnodeState } from '../client/watches/observe.ts';
import { type KeptText, readableText, recordOf, subjectOf } from '../events/shared/values/kept-texts.ts';
import { raceAbort, untilAborted } from '../kit/race-abort.ts';
import { BehaviorSubject, map } from '../kit/rxjs.ts';
import { historyOf, type MapHistory } from './map-history.ts';
import type { MapZnodes } from './map-znodes.ts';

export function mapStore(znodes: MapZnodes): ZnodeStore {
  const history = historyOf(znodes);
  const store: ZnodeStore = {
    async read(path) {
      const subject = subjectOf(path);
      const found = subject === null ? await znodes.read(path) : recordFrom(history, subject);
      if (found === null) return { type: 'absent', path, data: null, stat: null };
      return withStat({ type: 'present', path, data: Buffer.from(found.data), stat: found }, history);
    },
    async write({ path, text, version }) {
      const ops = znodes.setOrCreate(path, Buffer.from(text));
      const last = ops.at(-1);
      if (version !== undefined && version !== (last?.type === 'set' ? last.version : -1)) return false;
      if ((await znodes.commit(ops)) === 'committed') return true;
      return version === undefined && (await store.write({ path, text }));
    },
    watch: (path) => znodes.watch(path).pipe(map((znode) => withStat(znode, history))),
  };
  return store;
}

/** The history has the earlier texts of a znode, so the map stores no records that a test would find among its paths. */
function recordFrom(history: MapHistory, path: string): { readonly data: string; readonly version: number } {
  const texts = history.lifeOf(path).flatMap(({ data, version }): KeptText[] => {
    const text = readableText(data);
    return text === null || version === null ? [] : [{ version, kind: 'replaced', text }];
  });
  // With this version, the record is never older than its znode.
  return { data: recordOf(texts.reverse()), version: history.zxid };
}

/** `czxid` changes with each creation, and `mzxid` with the data. The fields that the map does not know are 0. */
function withStat(znode: WatchedZnode, history: MapHistory): ZnodeState {
  if (znode.type === 'absent') return znode;
  const { version } = znode.stat;
  const dataLength = znode.data?.length ?? 0;
  const unknown = { pzxid: 0, ctime: 0, mtime: 0, cversion: 0, aversion: 0, numChildren: 0 };
  const czxid = history.czxids.get(znode.path) ?? 0;
  const stat: Stat = { ...unknown, czxid, mzxid: version + 1, version, dataLength, ephemeralOwner: NO_SESSION };
  return { ...znode, stat };
}

const shared = new WeakMap<MapZnodes, Recipes>();

export function mapRecipes(znodes: MapZnodes): Recipes {
  const recipes = shared.getOrInsertComputed(znodes, () => new MapRecipes());
  return recipes;
}

class MapRecipes implements Recipes {
  readonly #lines = new Map<string, SerialQueue>();
  readonly #groups = new Map<string, BehaviorSubject<ReadonlyMap<string, Buffer>>>();
  #lastZxid = 0;

  async waitForTurn({ path, name }: Line, signal: AbortSignal): Promise<Turn> {
    const line = this.#lines.getOrInsertComputed(path, () => new SerialQueue());
    const { ready, release } = line.reserve();
    const zxid = ++this.#lastZxid;
    await raceAbort(ready, signal).catch((error: unknown) => {
      void ready.then(release);
      throw error;
    });
    const own = `${path}/${name}${zxid}`;
    const turn = {
      token: { zxid, path: own, check: () => ({ type: 'check', path: own, version: -1 }) as const },
      signal: new AbortController().signal,
      isHeld: true,
      async release() {
        turn.isHeld = false;
        release();
      },
    };
    return turn;
  }

  async tryTurn(line: Line, signal: AbortSignal): Promise<Turn | null> {
    return (this.#lines.get(line.path)?.size ?? 0) > 0 ? null : await this.waitForTurn(line, signal);
  }

  async followGroup({ path, own, onMembers }: Group, signal: AbortSignal): Promise<void> {
    const group = this.#groups.getOrInsertComputed(
      path,
      () => new BehaviorSubject<ReadonlyMap<string, Buffer>>(new Map()),
    );
    const sorted = (members: [string, Buffer][]) => new Map(members.sort(([a], [b]) => (a < b ? -1 : 1)));
    const updates = own?.data$.subscribe((data) => group.next(sorted([...group.value, [own.id, Buffer.from(data)]])));
    const subscription = group.subscribe(onMembers);
    await untilAborted(signal);
    subscription.unsubscribe();
    updates?.unsubscribe();
    if (own !== null) group.next(sorted([...group.value].filter(([id]) => id !== own.id)));
  }

  async client(): Promise<never> {
    throw new TypeError('a test topology has no ZooKeeper client: use testEnsemble');
  }

  async close(): Promise<void> {}
}
