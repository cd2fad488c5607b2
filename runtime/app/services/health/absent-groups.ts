/**
 * Remembers the groups of `consume`, also across restarts, and measures those without a member, for the finding `consumer-gone`.
 * Other groups may be away for a good reason, such as that of a script or of a Kafka tool.
 */

import { list, object, text } from '../../../../core/kit/fields.ts';
import type { HealthFiles } from '../../data/directory/health-files.ts';
import type { AbsentGroup } from './progress-findings.ts';

const GROUPS_FILE = 'consumers.json';
const GROUPS = list(object({ group: text(), topic: text() }));
/** A program may make up a new group at each start. */
const GROUPS_MAX = 256;

export type GroupName = Pick<AbsentGroup, 'group' | 'topic'>;

/** The sums over a group's partitions. */
export interface GroupPlace {
  readonly offset: number;
  readonly lag: number;
  /** Whether it has a member that is no `consume`, such as a Kafka client. */
  readonly isRead: boolean;
}

/** Returns null if the group or its topic is deleted. */
export type MeasureGroup = (name: GroupName) => Promise<GroupPlace | null>;

interface Group {
  readonly name: GroupName;
  members: number;
  leftMs: number;
  /** Null until it has been measured without a member. */
  place: (GroupPlace & { readonly firstLag: number }) | null;
}

export class AbsentGroups {
  readonly #files: HealthFiles | null;
  readonly #nowMs: () => number;
  readonly #groups = new Map<string, Group>();

  constructor(files: HealthFiles | null, nowMs: () => number) {
    this.#files = files;
    this.#nowMs = nowMs;
    for (const name of files?.read(GROUPS_FILE, GROUPS) ?? []) this.#remember(name);
  }

  addMember(name: GroupName, ended: Promise<unknown>): void {
    const known = this.#groups.get(idOf(name));
    const group = known ?? this.#remember(name);
    if (known === undefined) this.#save();
    group.members += 1;
    group.place = null;
    void ended.then(() => {
      group.members -= 1;
      group.leftMs = this.#nowMs();
    });
  }

  /** @param which  `new` measures each group only once after its last member has left, so that an idle app makes no requests */
  async measure(which: 'new' | 'all', placeOf: MeasureGroup): Promise<void> {
    await Promise.all(this.#due(which).map(async (group) => this.#onMeasured(group, await placeOf(group.name))));
  }

  hasDue(which: 'new' | 'all'): boolean {
    return this.#due(which).length > 0;
  }

  list(): readonly AbsentGroup[] {
    return this.#absent().flatMap(({ name, leftMs, place }) =>
      place === null ? [] : { ...name, forMs: this.#nowMs() - leftMs, lag: place.lag, firstLag: place.firstLag },
    );
  }

  #onMeasured(group: Group, place: GroupPlace | null): void {
    if (group.members > 0) return;
    if (place?.isRead) group.leftMs = this.#nowMs();
    if (place !== null && !hasCaughtUp(group.place, place)) {
      group.place = { ...place, firstLag: Math.min(place.lag, group.place?.firstLag ?? Infinity) };
      return;
    }
    this.#groups.delete(idOf(group.name));
    this.#save();
  }

  #due(which: 'new' | 'all'): readonly Group[] {
    return this.#absent().filter(({ place }) => which === 'all' || place === null);
  }

  #absent(): readonly Group[] {
    return [...this.#groups.values()].filter(({ members }) => members === 0);
  }

  #remember(name: GroupName): Group {
    const [oldest] = this.#groups.size < GROUPS_MAX ? [] : this.#absent();
    if (oldest !== undefined) this.#groups.delete(idOf(oldest.name));
    const group = { name, members: 0, leftMs: this.#nowMs(), place: null };
    this.#groups.set(idOf(name), group);
    return group;
  }

  #save(): void {
    const names = Array.from(this.#groups.values(), ({ name }) => name);
    this.#files?.write(GROUPS_FILE, names);
  }
}

/** Without a member, that means that an operator has retired the group with a seek, or that somebody else reads it. */
function hasCaughtUp(before: GroupPlace | null, now: GroupPlace): boolean {
  return before !== null && before.lag > 0 && now.offset >= before.offset + before.lag;
}

function idOf({ topic, group }: GroupName): string {
  return `${topic}/${group}`;
}
