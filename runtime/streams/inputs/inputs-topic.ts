/**
 * Stands where a stream with a merge has its topic, and stores nothing. Its one reader is that stream (input-reader.ts).
 *
 * The hold, `catchUp` and a reprocess ask a pipeline's topic where it ends. Here that is after the last event that the merge has put in
 * order. A process that does not run the merge knows only how many are settled.
 */

import { placeInCopy } from '../../../core/compat/merged-copies.ts';
import type { InputEnds } from '../../../core/events/groups/input-ends.ts';
import type { MergePosition } from '../../../core/events/groups/merge-position.ts';
import { inputsOf } from '../../../core/events/plan/config-shape.ts';
import { stateTopicOf } from '../../../core/events/topics/names.ts';
import type { ListedMember } from '../../../core/hooks/listed-group.ts';
import type { Propagator } from '../../../core/hooks/steps.ts';
import type { TopicPlace } from '../../../core/hooks/topic-access.ts';
import type { GroupMove } from '../../../core/hooks/topic-rewind.ts';
import { SerialQueue } from '../../../core/kit/serial-queue.ts';
import type { Seams } from '../../events/shared/seams.ts';
import type { Znodes } from '../../events/shared/znodes.ts';
import { pauseAfter } from '../../kit/retry.ts';
import type { PipelineConfig } from '../../pipelines/base/config/pipeline-config.ts';
import { Topic } from '../../pipelines/base/topics/topic.ts';
import type { Topics } from '../../pipelines/base/topics/topics.ts';
import { checkpointPath } from '../../pipelines/event-path/source/checkpoint.ts';
import type { Feeders } from '../feeders/feeders.ts';
import { INPUTS_ID, InputReader } from './input-reader.ts';
import { joinListedGroup } from './listed-position.ts';
import { skippingCopy } from './old-merged-topic.ts';
import { changePosition, type FoundPosition, type PositionPlace, readCheckpointOf } from './stored-position.ts';

interface InputServices {
  readonly topics: Topics;
  readonly pipelines: () => readonly { readonly config: PipelineConfig }[];
  readonly feeders: () => Feeders;
  readonly znodes: Znodes;
  readonly seams: Seams;
  readonly sharing: object | null;
  readonly closing: AbortSignal;
}

export class InputsTopic extends Topic {
  override readonly isStored = false;
  readonly inputs: Inputs;
  /** For all that would write or read its events. @throws RangeError */
  readonly refuse: () => never;

  /** Its pipeline's state topic has to be open. */
  constructor(config: PipelineConfig, services: InputServices) {
    const inputs = new Inputs(config, services);
    const refuse = (): never => {
      const instead = `use the inputs of pipeline ${config.name}, or a topic that it writes with to()`;
      throw new RangeError(`topic ${config.topic} stores no events: ${instead}`);
    };
    super(config.topic, propagatorOf(inputs, config, refuse));
    this.refuse = refuse;
    this.inputs = inputs;
  }

  override get inputPosition(): MergePosition | null {
    return this.inputs.reader?.reading?.ledger.read ?? null;
  }

  override get broker(): Topic['broker'] {
    return this.inputs.place.state.broker;
  }
}

class Inputs {
  readonly place: PositionPlace;
  /** Null until the pipeline has joined. A reprocess replaces it. */
  reader: InputReader | null = null;
  /** Its group at the broker. It outlasts a reprocess, which would otherwise wait for a rebalance. */
  #member: ListedMember | null = null;
  #leaving: Promise<void> | null = null;
  #otherApp: Promise<void> | null = null;
  readonly #group: string;
  readonly #topic: string;
  readonly #services: InputServices;

  constructor({ topic, storedName }: PipelineConfig, services: InputServices) {
    const { topics, znodes, seams } = services;
    const state = topics.named(stateTopicOf(storedName));
    this.place = { path: checkpointPath(storedName), state, znodes, seams, batches: new SerialQueue() };
    this.#group = storedName;
    this.#topic = topic;
    this.#services = services;
  }

  async end(): Promise<number> {
    const reading = this.reader?.reading;
    return reading?.ledger.next ?? (await readCheckpointOf(this.place, this.#services.closing)).count ?? 0;
  }

  async settled(): Promise<number> {
    return this.reader?.reading?.ledger.unsettled ?? (await this.end());
  }

  /** By input: how many events the merge has handed over, and the steps have not settled. */
  unsettled(): readonly { readonly topic: string; readonly count: number }[] {
    const ledger = this.reader?.reading?.ledger;
    const counts = ledger?.openByTopic();
    return (ledger?.read.merged ?? []).map(({ topic, topicId }) => ({ topic, count: counts?.get(topicId) ?? 0 }));
  }

  /** Continues at this place in each input, with the state as it is. */
  async seek(to: TopicPlace): Promise<void> {
    const { topics, seams, closing: signal } = this.#services;
    const ends = (await this.#endsOf('all')).filter(({ topic }) => topic !== this.#topic);
    const offsetsIn = (topic: string) => topics.named(topic).propagator.rewind?.offsetsAt(to, signal);
    const moved = await Promise.all(
      ends.map(async (end) => ({ ...end, offsets: (await offsetsIn(end.topic)) ?? end.offsets })),
    );
    const change = (found: FoundPosition) => {
      const copy = skippingCopy(found, this.#topic).merged.filter(({ topic }) => topic === this.#topic);
      return { merged: [...moved, ...copy], seen: found.seen, count: found.count ?? 0 };
    };
    for (const { topic, offsets } of moved) await this.#moveEarlierGroup(topics.named(topic), offsets);
    for (let conflicts = 1; (await changePosition(this.place, { change, fences: [], signal })) === null; conflicts += 1)
      await pauseAfter(conflicts, seams, signal);
    this.#member?.onMoved();
    this.reader?.reading?.endForSeek();
  }

  /** The merge skips what the pipeline has read itself, before a deploy made it merge. */
  async #moveEarlierGroup({ propagator: { rewind } }: Topic, offsets: readonly number[]): Promise<void> {
    const { seams, closing: signal } = this.#services;
    if (rewind === undefined || !(await rewind.offsetsOf?.(this.#group, signal))?.length) return;
    const move = { group: this.#group, offsets, fence: { type: 'check', path: '/', version: -1 } } as const;
    for (let conflicts = 1; (await rewind.moveGroup(move, signal)) === 'conflict'; conflicts += 1)
      await pauseAfter(conflicts, seams, signal);
  }

  subscribe(): InputReader {
    const reader: InputReader = new InputReader({
      place: this.place,
      isShared: this.#services.sharing !== null,
      ends: (of) => this.#endsOf(of),
      onMoved: () => this.#member?.onMoved(),
      onClosed: async () => {
        if (this.reader === reader && !this.#isReprocessed) await this.#leaveGroup();
      },
    });
    this.reader = reader;
    if (this.#leaving !== null) [this.#member, this.#otherApp, this.#leaving] = [null, null, null];
    this.#member ??= this.#joinGroup();
    if (this.#otherApp !== null) reader.waitForOtherApp(this.#otherApp);
    return reader;
  }

  #joinGroup(): ListedMember | null {
    const { topics } = this.#services;
    let inputs: readonly Topic[] = [];
    return joinListedGroup({
      group: this.#group,
      place: this.place,
      // A pipeline that a reload removes still has to copy its last position.
      inputs: () => (inputs = this.#names.length === 0 ? inputs : this.#names.flatMap((one) => topics.get(one) ?? [])),
      onOtherApp: (gone) => {
        this.#otherApp = gone;
        this.reader?.waitForOtherApp(gone);
      },
    });
  }

  #leaveGroup(): Promise<void> {
    this.#leaving ??= this.#member?.close() ?? Promise.resolve();
    return this.#leaving;
  }

  get #isReprocessed(): boolean {
    const { pipelines, feeders } = this.#services;
    const name = pipelines().find(({ config }) => config.topic === this.#topic)?.config.name ?? '';
    return feeders().host.byName.get(name)?.reprocess != null;
  }

  /** A reload may have changed the inputs. */
  get #names(): readonly string[] {
    return this.#services.pipelines().flatMap(({ config }) => (config.topic === this.#topic ? inputsOf(config) : []));
  }

  async #endsOf(of: 'all' | 'at brokers'): Promise<InputEnds> {
    const { topics, feeders, closing } = this.#services;
    const asked = this.#names.filter((name) => of === 'all' || topics.get(name)?.broker !== undefined);
    const extents = await feeders().extentsOf(asked, closing);
    return [
      placeInCopy(this.#topic),
      ...extents.map(({ topic, topicId, ends }) => ({ topic, topicId, offsets: ends })),
    ];
  }

  /** For a reprocess: no reader can commit afterwards. */
  async disown({ fence }: GroupMove, signal: AbortSignal): Promise<'committed' | 'conflict'> {
    const change = (found: FoundPosition) => {
      const { merged, seen } = skippingCopy(found, this.#topic);
      return { merged, seen, count: found.count ?? 0 };
    };
    const changed = await changePosition(this.place, { change, fences: [fence], signal });
    this.#member?.onMoved();
    return changed === null ? 'conflict' : 'committed';
  }
}

function propagatorOf(inputs: Inputs, { storedName }: PipelineConfig, refuse: () => never): Propagator {
  const { propagator: state } = inputs.place.state;
  const ends = async () => [await inputs.end()];
  return {
    guarantee: 'at-least-once',
    diskGate: state.diskGate,
    get batchMax() {
      return state.batchMax;
    },
    bounds: { extent: async () => ({ topicId: INPUTS_ID, ends: await ends() }), startOf: async () => 0, watch() {} },
    rewind: {
      storedMsOf: () => null,
      stampsRecords: async () => false,
      offsetsAt: async (place) => (place === 'start' ? [0] : await ends()),
      moveGroup: (move, signal) => inputs.disown(move, signal),
      groups: async () => [storedName],
    },
    publish: async () => refuse(),
    prepare: async () => refuse(),
    scan: async function* () {},
    scanPartition: async function* () {},
    partitionCount: () => 1,
    writtenEnds: async () => new Map([[0, await inputs.end()]]),
    subscribe: (group) => (group === storedName ? inputs.subscribe() : refuse()),
    close: async () => await inputs.reader?.close(),
  };
}
