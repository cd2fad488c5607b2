/**
 * The consumer groups of the process, for clients of all brokers and for members in this process. core/events/kafka/groups decides; here
 * requests wait for the answers, and timers run.
 *
 * A group exists while it has members. After that, its offsets stay, and its generation continues with the next member.
 */

import { KafkaErrorCode } from '../../../../core/events/kafka/error-code.ts';
import { ClassicGroup } from '../../../../core/events/kafka/groups/classic-group.ts';
import { Group } from '../../../../core/events/kafka/groups/group.ts';
import type {
  Caller,
  GroupAnswer,
  JoinRequest,
  JoinResponse,
  MemberGroup,
  SyncRequest,
  SyncResponse,
} from '../../../../core/events/kafka/groups/group-members.ts';
import { ModernGroup, type TopicPattern, type TopicSizes } from '../../../../core/events/kafka/groups/modern-group.ts';
import type { SavedGroup } from '../../../../core/events/kafka/groups/saved-group.ts';
import { type Seams, systemTimer } from '../../shared/seams.ts';

const TIMER_MS_MAX = 2 ** 31 - 1;
/** Apache Kafka's group.initial.rebalance.delay.ms. */
const INITIAL_DELAY_MS = 3000;
/** Groups without members whose last generation is known; those that were left first are forgotten first. */
const GENERATIONS_MAX = 10_000;

interface GroupCoordinatorOptions {
  readonly seams: Seams;
  /** Cancels all waits. */
  readonly signal: AbortSignal;
}

interface GroupsHeld {
  readonly members: number;
  readonly excessBytes: number;
}

const NOTHING_HELD: GroupsHeld = { members: 0, excessBytes: 0 };

interface LiveGroup {
  readonly name: string;
  readonly group: Group;
  hasMembers: boolean;
  /** The revision of its `processShare` when the followers were last called. */
  revision: number;
  /** Its members and their revision when `onChange` was called last. */
  reported: { readonly members: MemberGroup; readonly revision: number };
  /** Its part of the coordinator's `held`. */
  held: GroupsHeld;
  /** When the timer fires, or Infinity if no timer is set. */
  timerMs: number;
  stopTimer: () => void;
}

export class GroupCoordinator {
  /** How long a previously empty group waits for more classic members. */
  initialDelayMs = INITIAL_DELAY_MS;
  readonly #options: GroupCoordinatorOptions;
  readonly #groups = new Map<string, LiveGroup>();
  /** By group that has lost its last member. */
  readonly #generations = new Map<string, number>();
  readonly #joins = new Map<number, (response: JoinResponse) => void>();
  readonly #syncs = new Map<number, (response: SyncResponse) => void>();
  /** By group, those that have members of this process to assign partitions to. */
  readonly #followers = new Map<string, Set<() => void>>();
  #onMembers: (group: string, has: boolean) => void = () => undefined;
  #onChange: (name: string, group: MemberGroup) => void = () => undefined;
  #topics: TopicSizes = new Map();
  #calls = 0;
  #held = NOTHING_HELD;

  constructor(options: GroupCoordinatorOptions) {
    this.#options = options;
    options.signal.addEventListener('abort', () => this.#end(), { once: true });
  }

  /** The groups that have members, by name. */
  get groups(): ReadonlyMap<string, MemberGroup> {
    return new Map(Array.from(this.#groups, ([name, { group }]) => [name, group.members]));
  }

  /** The totals of all groups. */
  get held(): GroupsHeld {
    return this.#held;
  }

  /** Null for a group without members. */
  members(group: string): MemberGroup | null {
    return this.#groups.get(group)?.group.members ?? null;
  }

  /** Null for a group that has no members, or that uses client-side assignment. */
  modern(group: string): ModernGroup | null {
    return this.#groups.get(group)?.group.modern ?? null;
  }

  /** Whether the group has members outside of this process. */
  hasClients(group: string): boolean {
    const live = this.#groups.get(group)?.group;
    return live !== undefined && (live.modern?.hasClients ?? live.members.size > 0);
  }

  /** @param listener  called when a group gains its first member or loses its last one */
  onMembers(listener: (group: string, has: boolean) => void): void {
    this.#onMembers = listener;
  }

  /** @param listener  called when a group has changes to save, before its members get their responses */
  onChange(listener: (name: string, group: MemberGroup) => void): void {
    this.#onChange = listener;
  }

  /** Restores a group's members from the last run. If it already has new members, the old ones must rejoin. */
  restore(name: string, saved: SavedGroup, compile: (pattern: string) => TopicPattern | null): void {
    if (this.#groups.has(name)) return;
    if (saved.members.length === 0) return this.#remember(name, saved.generation);
    const members =
      saved.type === 'classic'
        ? ClassicGroup.restore(saved, this.initialDelayMs, this.#nowMs())
        : ModernGroup.restore(saved, { topics: this.#topics, compile }, this.#nowMs());
    this.#afterwards(this.#begin(name, members));
  }

  /** How many Kafka clients in the group read the topic. */
  clientsOf(group: string, topic: string): number {
    return this.#groups.get(group)?.group.members.clientsByTopic().get(topic) ?? 0;
  }

  /**
   * Calls the listener when `ModernGroup.processShare` may have changed.
   * @returns a function that removes the listener
   */
  follow(group: string, listener: () => void): () => void {
    const followers = this.#followers.get(group) ?? new Set();
    this.#followers.set(group, followers.add(listener));
    return () => {
      if (followers.delete(listener) && followers.size === 0) this.#followers.delete(group);
    };
  }

  /** A unique string for a member id. */
  unique(): string {
    const { random } = this.#options.seams;
    return [1, 2, 3].map(() => Math.floor(random() * 2 ** 42).toString(36)).join('');
  }

  setTopics(topics: TopicSizes): void {
    this.#topics = topics;
    for (const name of [...this.#groups.keys()]) this.act(name, ({ modern }) => modern?.setTopics(topics));
  }

  /** Resolves when the join phase ends. @throws KafkaError */
  join(request: JoinRequest, caller: Caller, signal: AbortSignal): Promise<JoinResponse> {
    return this.#wait(this.#joins, request.groupId, signal, (call, group, nowMs) =>
      group.forClassic().join(call, request, caller, nowMs),
    );
  }

  /** Resolves when the leader has sent its assignment. @throws KafkaError */
  sync(request: SyncRequest, signal: AbortSignal): Promise<SyncResponse> {
    return this.#wait(this.#syncs, request.groupId, signal, (call, group, nowMs) =>
      group.members.sync(call, request, nowMs),
    );
  }

  /** Runs an action for a member that classic clients cannot assign partitions to. */
  actModern<Result>(name: string, act: (group: ModernGroup, nowMs: number) => Result): Result {
    return this.act(name, (group, nowMs) => act(group.forModern(this.#topics, nowMs), nowMs));
  }

  /** Forgets a group. A later group with the same name starts fresh. */
  forget(name: string): void {
    this.#generations.delete(name);
  }

  /** Everything that may change a group goes through here. */
  act<Result>(name: string, act: (group: Group, nowMs: number) => Result): Result {
    this.#options.signal.throwIfAborted();
    const live = this.#groups.get(name) ?? this.#begin(name);
    try {
      return act(live.group, this.#nowMs());
    } finally {
      this.#afterwards(live);
    }
  }

  #nowMs(): number {
    return this.#options.seams.clock.elapsedMs();
  }

  #wait<Response>(
    waiting: Map<number, (response: Response) => void>,
    name: string,
    signal: AbortSignal,
    ask: (call: number, group: Group, nowMs: number) => void,
  ): Promise<Response> {
    this.#calls += 1;
    const call = this.#calls;
    return new Promise((resolve, reject) => {
      waiting.set(call, resolve);
      try {
        this.act(name, (group, nowMs) => ask(call, group, nowMs));
        // A member that joins again during a rebalance changes no revision.
        this.#measure(this.#groups.get(name));
      } catch (error) {
        waiting.delete(call);
        reject(error);
      }
      if (!waiting.has(call)) return;
      const onGone = (): void => {
        if (waiting.delete(call)) this.act(name, ({ members }, nowMs) => members.onDisconnect(call, nowMs));
      };
      if (signal.aborted) onGone();
      else signal.addEventListener('abort', onGone, { once: true });
    });
  }

  #begin(name: string, restored?: ClassicGroup | ModernGroup): LiveGroup {
    const { initialDelayMs } = this;
    const group = new Group({ initialDelayMs, generation: this.#generations.get(name) ?? 0 }, restored);
    const live = {
      name,
      group,
      hasMembers: false,
      revision: 0,
      reported: { members: group.members, revision: group.members.revision },
      held: NOTHING_HELD,
      timerMs: Number.POSITIVE_INFINITY,
      stopTimer: () => undefined,
    };
    this.#groups.set(name, live);
    return live;
  }

  #afterwards(live: LiveGroup): void {
    const { name, group } = live;
    const { members } = group;
    const isChanged = members !== live.reported.members || members.revision !== live.reported.revision;
    if (isChanged || members.size !== live.held.members) this.#measure(live);
    if (isChanged) {
      live.reported = { members, revision: members.revision };
      // A refused first member leaves no trace.
      if (live.hasMembers || members.size > 0) this.#onChange(name, members);
    }
    for (const answer of group.takeAnswers()) this.#answer(answer);
    const revision = group.modern?.processRevision ?? 0;
    const isOther = revision !== live.revision;
    live.revision = revision;
    const hasMembers = group.members.size > 0;
    if (hasMembers !== live.hasMembers) this.#onMembers(name, hasMembers);
    live.hasMembers = hasMembers;
    if (hasMembers) this.#startTimer(live);
    else {
      live.stopTimer();
      this.#groups.delete(name);
      this.#remember(name, group.members.generation);
    }
    if (isOther) for (const follower of this.#followers.get(name) ?? []) follower();
  }

  #measure(live: LiveGroup | undefined): void {
    if (live === undefined) return;
    const { size: members, excessBytes } = live.group.members;
    this.#held = {
      members: this.#held.members - live.held.members + members,
      excessBytes: this.#held.excessBytes - live.held.excessBytes + (members === 0 ? 0 : excessBytes),
    };
    live.held = members === 0 ? NOTHING_HELD : { members, excessBytes };
  }

  #remember(name: string, generation: number): void {
    if (generation === (this.#generations.get(name) ?? 0)) return;
    this.#generations.delete(name);
    this.#generations.set(name, generation);
    const [oldest = name] = this.#generations.keys();
    if (this.#generations.size > GENERATIONS_MAX) this.#generations.delete(oldest);
  }

  #answer(answer: GroupAnswer): void {
    if (answer.type === 'join') take(this.#joins, answer.call)?.(answer.response);
    else take(this.#syncs, answer.call)?.(answer.response);
  }

  /** One that ends too early finds nothing to do, and starts the next: a heartbeat need not move it. */
  #startTimer(live: LiveGroup): void {
    const { deadlineMs } = live.group.members;
    if (live.timerMs <= deadlineMs) return;
    live.stopTimer();
    live.timerMs = deadlineMs;
    const { startTimer = systemTimer } = this.#options.seams;
    const ms = Math.min(Math.max(0, deadlineMs - this.#nowMs()), TIMER_MS_MAX);
    live.stopTimer = startTimer(ms, () => {
      live.timerMs = Number.POSITIVE_INFINITY;
      this.act(live.name, ({ members }, nowMs) => members.expire(nowMs));
    });
  }

  #end(): void {
    for (const { stopTimer } of this.#groups.values()) stopTimer();
    this.#groups.clear();
    const errorCode = KafkaErrorCode.coordinatorNotAvailable;
    for (const answer of this.#joins.values())
      answer({ errorCode, memberId: '', protocolName: '', leader: '', members: [] });
    for (const answer of this.#syncs.values()) answer({ errorCode, assignment: new Uint8Array(0) });
    this.#joins.clear();
    this.#syncs.clear();
  }
}

function take<Value>(map: Map<number, Value>, key: number): Value | undefined {
  const value = map.get(key);
  map.delete(key);
  return value;
}
