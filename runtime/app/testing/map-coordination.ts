/**
 * Coordination in a test topology: values in its `MapZnodes`, and lines and groups in memory. Topologies that share their znodes
 * share those too, as processes do. No session is ever lost.
 */

import type { Stat } from '../../../core/ensemble/jute/stat.ts';
import type { WatchedZnode } from '../../../core/hooks/tree-access.ts';
import { NO_SESSION } from '../../../core/kit/ids.ts';
import { SerialQueue } from '../../../core/kit/serial-queue.ts';
import type { ZnodeState } from '../../client/watches/observe.ts';
import { raceAbort, untilAborted } from '../../kit/race-abort.ts';
import { BehaviorSubject, map } from '../../kit/rxjs.ts';
import type { Group, Line, Recipes, Turn } from '../coordination/recipes.ts';
import type { ZnodeStore } from '../coordination/znode-host.ts';
import type { MapZnodes } from './map-znodes.ts';

export function mapStore(znodes: MapZnodes): ZnodeStore {
  const store: ZnodeStore = {
    async read(path) {
      const found = await znodes.read(path);
      if (found === null) return { type: 'absent', path, data: null, stat: null };
      return withStat({ type: 'present', path, data: Buffer.from(found.data), stat: found });
    },
    async write({ path, text, version }) {
      const ops = znodes.setOrCreate(path, Buffer.from(text));
      const last = ops.at(-1);
      if (version !== undefined && version !== (last?.type === 'set' ? last.version : -1)) return false;
      if ((await znodes.commit(ops)) === 'committed') return true;
      return version === undefined && (await store.write({ path, text }));
    },
    watch: (path) => znodes.watch(path).pipe(map(withStat)),
  };
  return store;
}

/** The map keeps only versions. So `mzxid` is a number that changes with the data, and the other fields are 0. */
function withStat(znode: WatchedZnode): ZnodeState {
  if (znode.type === 'absent') return znode;
  const { version } = znode.stat;
  const dataLength = znode.data?.length ?? 0;
  const unknown = { czxid: 0, pzxid: 0, ctime: 0, mtime: 0, cversion: 0, aversion: 0, numChildren: 0 };
  const stat: Stat = { ...unknown, mzxid: version + 1, version, dataLength, ephemeralOwner: NO_SESSION };
  return { ...znode, stat };
}

const shared = new WeakMap<MapZnodes, Recipes>();

export function mapRecipes(znodes: MapZnodes): Recipes {
  const recipes = shared.get(znodes) ?? new MapRecipes();
  shared.set(znodes, recipes);
  return recipes;
}

class MapRecipes implements Recipes {
  readonly #lines = new Map<string, SerialQueue>();
  readonly #groups = new Map<string, BehaviorSubject<ReadonlyMap<string, Buffer>>>();
  #lastZxid = 0;

  async waitForTurn({ path, name }: Line, signal: AbortSignal): Promise<Turn> {
    const line = this.#lines.get(path) ?? new SerialQueue();
    this.#lines.set(path, line);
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
    const group = this.#groups.get(path) ?? new BehaviorSubject<ReadonlyMap<string, Buffer>>(new Map());
    this.#groups.set(path, group);
    const sorted = (members: [string, Buffer][]) => new Map(members.sort(([a], [b]) => (a < b ? -1 : 1)));
    if (own !== null) group.next(sorted([...group.value, [own.id, Buffer.from(own.data)]]));
    const subscription = group.subscribe(onMembers);
    await untilAborted(signal);
    subscription.unsubscribe();
    if (own !== null) group.next(sorted([...group.value].filter(([id]) => id !== own.id)));
  }

  async client(): Promise<never> {
    throw new TypeError('a test topology has no ZooKeeper client: use testEnsemble');
  }

  async close(): Promise<void> {}
}
