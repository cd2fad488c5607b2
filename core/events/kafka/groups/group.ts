/**
 * One consumer group over its whole life. While all members speak the classic protocol, one of them assigns (`ClassicGroup`). With the
 * first member that cannot do so, one of this process or one of the new protocol, we assign for all (`ModernGroup`), until the group is
 * empty.
 */

import { ClassicGroup, type ClassicGroupOptions } from './classic-group.ts';
import type { GroupAnswer, MemberGroup } from './group-members.ts';
import { ModernGroup, type TopicSizes } from './modern-group.ts';

export class Group {
  readonly #initialDelayMs: number;
  #members: ClassicGroup | ModernGroup;
  /** Responses for members that must rejoin because the group changed its protocol. */
  #disbanded: readonly GroupAnswer[] = [];

  /** @param restored  its members from before a restart */
  constructor(options: ClassicGroupOptions, restored?: ClassicGroup | ModernGroup) {
    this.#initialDelayMs = options.initialDelayMs;
    this.#members = restored ?? new ClassicGroup(options);
  }

  /** For requests that do not add a member. */
  get members(): MemberGroup {
    return this.#members;
  }

  /** Null while the group uses client-side assignment. */
  get modern(): ModernGroup | null {
    return this.#members instanceof ModernGroup ? this.#members : null;
  }

  /** For a joining classic client. */
  forClassic(): MemberGroup {
    const { size, generation } = this.#members;
    if (size === 0 && this.#members instanceof ModernGroup)
      this.#members = new ClassicGroup({ initialDelayMs: this.#initialDelayMs, generation });
    return this.#members;
  }

  /** For any other joining member. @throws KafkaError if the group belongs to clients that are not consumers */
  forModern(topics: TopicSizes, nowMs: number): ModernGroup {
    const before = this.#members;
    if (before instanceof ModernGroup) return before;
    const modern = ModernGroup.from(before, topics, nowMs);
    this.#disbanded = before.disband(nowMs);
    this.#members = modern;
    return modern;
  }

  takeAnswers(): readonly GroupAnswer[] {
    const disbanded = this.#disbanded;
    this.#disbanded = [];
    return disbanded.length === 0 ? this.#members.takeAnswers() : [...disbanded, ...this.#members.takeAnswers()];
  }
}
