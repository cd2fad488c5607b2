/**
 * Keeps the members of Kafka clients' groups in znodes, one for each group, and gives them back to the coordinator after a restart.
 * A client gets its assignment only once that is saved. Changes that come during a write share the next one.
 */

import { parseSavedGroup, type SavedGroup } from '../../../../core/events/kafka/groups/saved-group.ts';
import { jsonBytes } from '../../../../core/events/topics/json-znode.ts';
import { GROUP_MEMBERS_PATH, groupMembersPath, groupOfZnode } from '../../../../core/events/topics/names.ts';
import type { GroupServices } from '../../topics/event-log.ts';

/** Well below the largest request that the ensemble takes. */
const SAVED_BYTES_MAX = 900_000;

/** What stays of a group without members. */
export type GroupKind = Pick<SavedGroup, 'type' | 'protocolType' | 'generation'>;

export class SavedGroups {
  readonly #services: GroupServices;
  readonly #kinds = new Map<string, GroupKind>();
  /** By group, what to write next; null: remove it. */
  readonly #next = new Map<string, () => SavedGroup | null>();
  /** By group, the last write that was planned; never rejects. */
  readonly #writes = new Map<string, Promise<void>>();
  readonly #tooLarge = new Set<string>();

  constructor(services: GroupServices) {
    this.#services = services;
    const { coordinator } = services;
    coordinator.onChange((name, group) => {
      if (!this.#kinds.has(name) && !coordinator.hasClients(name)) return;
      const { type, protocolType, generation } = group;
      this.#kinds.set(name, { type, protocolType, generation });
      this.#plan(name, () => group.save());
    });
  }

  /** By name, the groups that have had Kafka clients as members. */
  get kinds(): ReadonlyMap<string, GroupKind> {
    return this.#kinds;
  }

  /** Reads the groups of the last run. One that cannot be restored is left out: its members join again. */
  async load(restore: (name: string, group: SavedGroup) => Promise<void>): Promise<void> {
    const { znodes } = this.#services;
    const names = (await znodes.children(GROUP_MEMBERS_PATH)).map(groupOfZnode);
    const loading = names.map(async (name) => {
      const path = groupMembersPath(name);
      const found = await znodes.read(path);
      if (found === null) return;
      const group = parseSavedGroup(path, found.data);
      const { type, protocolType, generation } = group;
      this.#kinds.set(name, { type, protocolType, generation });
      await restore(name, group);
    });
    await Promise.all(loading.map((one, index) => one.catch((error: unknown) => this.#warn(names[index], error))));
  }

  /** Resolves once the group's changes so far are saved, or have failed with a warning. */
  async written(name: string): Promise<void> {
    await this.#writes.get(name);
  }

  async remove(name: string): Promise<void> {
    this.#tooLarge.delete(name);
    if (this.#kinds.delete(name)) this.#plan(name, () => null);
    await this.written(name);
  }

  #plan(name: string, content: () => SavedGroup | null): void {
    const isPlanned = this.#next.has(name);
    this.#next.set(name, content);
    if (isPlanned) return;
    const write: Promise<void> = this.written(name)
      .then(() => {
        const latest = this.#next.get(name) ?? content;
        this.#next.delete(name);
        return this.#write(name, latest());
      })
      .catch((error: unknown) => this.#warn(name, error))
      .finally(() => {
        if (this.#writes.get(name) === write) this.#writes.delete(name);
      });
    this.#writes.set(name, write);
  }

  async #write(name: string, group: SavedGroup | null): Promise<void> {
    const { znodes } = this.#services;
    const path = groupMembersPath(name);
    if (group === null) return await znodes.removeTree(path);
    const data = this.#encode(name, group);
    for (;;) {
      const { version, data: before } = await znodes.ensure(path, data);
      if (Buffer.compare(before, data) === 0) return;
      if ((await znodes.commit([{ type: 'set', path, data, version }])) === 'committed') return;
    }
  }

  #encode(name: string, group: SavedGroup): Uint8Array {
    const data = jsonBytes({ ...group });
    if (data.length <= SAVED_BYTES_MAX) return data;
    if (!this.#tooLarge.has(name)) this.#warn(name, `they take ${data.length} bytes, more than ${SAVED_BYTES_MAX}`);
    this.#tooLarge.add(name);
    return jsonBytes({ ...group, members: [] });
  }

  #warn(name: string | undefined, cause: unknown): void {
    const { seams, signal } = this.#services;
    if (!signal.aborted)
      seams.log.warn(`the members of group ${name} must join again after a restart: ${String(cause)}`);
  }
}
