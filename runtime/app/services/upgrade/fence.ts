/**
 * Fences the workers of earlier releases on an external ensemble. One whose session has ended may only be frozen. It reads the format only
 * at a start, so three other things keep it from committing when it wakes up:
 *
 *     the partitions that it had    their offsets no longer name it
 *     those that it gets            their pipeline's round is fenced (fenced-rounds.ts)
 *     generators                    a contender that never leaves leads each election. Ours are at another path
 */

import { encodeOffset, parseOffset } from '../../../../core/events/groups/group-state.ts';
import type { ZnodeOp } from '../../../../core/events/results/znode-op.ts';
import { jsonBytes } from '../../../../core/events/topics/json-znode.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import type { EventZnodes } from '../../../events/shared/event-znodes.ts';
import { jsonIn } from '../../../events/shared/znodes.ts';
import { BROKERS_PATH, RELEASED } from '../../../events/topics.ts';
import { fenced } from '../../../pipelines/lifecycle/fenced-rounds.ts';
import { ROUNDS_PATH } from '../../../pipelines/lifecycle/rounds.ts';
import { readLiveProcesses } from '../health/process-facts.ts';

/** Where 0.1.x and 0.2.0 elect their generators. */
const OLD_ELECTIONS_PATHS = ['/threadkeeper/generators', '/threadkeeper/elections'];
const FIRST_CONTENDER = '_c_00000000-0000-0000-0000-000000000000-latch-0000000000';

/** Idempotent. @param pipelines  the stored names of all that earlier releases have run */
export async function fenceOlderWorkers(znodes: EventZnodes, pipelines: readonly string[]): Promise<void> {
  await fenceRounds(znodes, pipelines);
  for (const pipeline of pipelines) await fenceElections(znodes, pipeline);
  // The levels are `<broker>/groups/<group>/<topic>`.
  for (const parent of await descendantsOf(znodes, BROKERS_PATH, ['*', 'groups', '*', '*']))
    await releaseOffsets(znodes, parent);
}

async function fenceRounds(znodes: EventZnodes, pipelines: readonly string[]): Promise<void> {
  for (;;) {
    const { data, version } = await znodes.ensure(ROUNDS_PATH, jsonBytes({}));
    const rounds = propertiesOf(jsonIn(data));
    const fences = Object.fromEntries(pipelines.map((name) => [name, fenced(rounds[name])]));
    const op = { type: 'set', path: ROUNDS_PATH, data: jsonBytes({ ...rounds, ...fences }), version } as const;
    if ((await znodes.commit([op])) === 'committed') return;
  }
}

/** A generator that runs on each machine has a checkpoint and an election for each, which both end with `@<machine>`. */
async function fenceElections(znodes: EventZnodes, pipeline: string): Promise<void> {
  const children = await znodes.children(`/threadkeeper/pipelines/${pipeline}`);
  const machines = children.flatMap((child) => /^checkpoint(@.+)$/.exec(child)?.[1] ?? []);
  for (const path of OLD_ELECTIONS_PATHS)
    for (const suffix of ['', ...machines]) await znodes.ensure(`${path}/${pipeline}${suffix}/${FIRST_CONTENDER}`);
}

/** A member commits only while the offset's znode names it. */
async function releaseOffsets(znodes: EventZnodes, parent: string): Promise<void> {
  for (;;) {
    const paths = await descendantsOf(znodes, parent, ['*']);
    const found = paths.length === 0 ? [] : await znodes.readMany(paths);
    const live = await readLiveProcesses(znodes);
    const ops = paths.flatMap((path, at): ZnodeOp[] => {
      const stored = found[at];
      const offset = stored && parseOffset(path, stored.data);
      if (!stored || !offset?.member.includes('@') || live.some(({ id }) => offset.member.endsWith(`@${id}`)))
        return [];
      return [{ type: 'set', path, data: encodeOffset({ ...offset, member: RELEASED }), version: stored.version }];
    });
    if (ops.length === 0 || (await znodes.commit(ops)) === 'committed') return;
  }
}

/** @param levels  the name at each level, or `*` for any */
async function descendantsOf(znodes: EventZnodes, path: string, levels: readonly string[]): Promise<string[]> {
  const [level, ...deeper] = levels;
  if (level === undefined) return [path];
  const names = level === '*' ? await znodes.children(path) : [level];
  return (await Promise.all(names.map((name) => descendantsOf(znodes, `${path}/${name}`, deeper)))).flat();
}
