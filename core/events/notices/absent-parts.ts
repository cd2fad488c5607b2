/**
 * Notices a part that an operator reads, and that its events don't have. That is mostly a misspelt or a renamed field.
 *
 * Once an event has the part, the next hundred are skipped. So a healthy operator pays a countdown for each event.
 */

import { nearestName } from '../../kit/nearest-name.ts';
import type { CloudEvent } from '../envelope/envelope.ts';
import { partOf } from '../envelope/parts.ts';
import { Absence, LAST_EVENTS } from './absence.ts';
import type { ReadPart } from './read-parts.ts';
import type { FollowNotices, Remark } from './remarks.ts';

const SKIPPED_EVENTS = 100;
/** The names for a suggestion come from so many events. */
const SAMPLED_EVENTS = 20;
const NAMES = { max: 200, shownMax: 8, charsMax: 100, depthMax: 5 };

type WatchedPart = ReadPart<(event: CloudEvent) => boolean>;

interface Watch extends WatchedPart {
  readonly absence: Absence;
  readonly names: Set<string>;
  /** The number of the next event to look at. */
  next: number;
}

export class AbsentParts {
  readonly #watches: readonly Watch[];
  readonly #announce: () => void;
  #count = 0;
  /** The lowest `next` of all parts. */
  #next = 0;

  constructor(parts: readonly WatchedPart[], follow: FollowNotices) {
    this.#watches = parts.map((part) => ({ ...part, absence: new Absence(), names: new Set(), next: 0 }));
    this.#announce = follow(this);
  }

  /** It never throws. */
  see(event: CloudEvent): void {
    this.#count += 1;
    if (this.#count < this.#next) return;
    this.#next = Infinity;
    for (const watch of this.#watches) {
      try {
        if (this.#count >= watch.next) this.#look(watch, event);
      } catch {
        // Data that cannot be read says nothing about its parts. The operator fails on it, if it needs it.
      }
      this.#next = Math.min(this.#next, watch.next);
    }
  }

  *list(): Iterable<Remark> {
    const absent = this.#watches.filter(({ absence }) => absence.missesLeft <= 0);
    for (const [part, { names }] of new Map(absent.map((watch) => [watch.part, watch]))) {
      const detail = `none of its ${LAST_EVENTS} has ${part}${suggestion(part, [...names])}`;
      yield { code: 'absent-part', subject: part, detail };
    }
  }

  /** It reads in the order of the operator, so it parses no data that the operator leaves alone. */
  #look(watch: Watch, event: CloudEvent): void {
    const { part, before, after, absence, names } = watch;
    if (!before.every((holds) => holds(event))) return;
    if (partOf(event, part) !== undefined) {
      absence.end();
      names.clear();
      watch.next = this.#count + SKIPPED_EVENTS + 1;
    } else if (after.every((holds) => holds(event))) {
      absence.misses += 1;
      if (absence.missesLeft >= 0 && absence.missesLeft < SAMPLED_EVENTS) addNames(names, event, []);
      if (absence.missesLeft === 0) this.#announce();
    }
  }
}

function addNames(names: Set<string>, value: unknown, path: readonly string[]): void {
  if (typeof value !== 'object' || value === null || Array.isArray(value) || ArrayBuffer.isView(value)) return;
  const entries = Object.entries(value).filter(([name, inner]) => inner !== undefined && name.length <= NAMES.charsMax);
  for (const [name] of entries) if (names.size < NAMES.max) names.add([...path, name].join('.'));
  if (names.size >= NAMES.max || path.length + 1 >= NAMES.depthMax) return;
  for (const [name, inner] of entries) addNames(names, inner, [...path, name]);
}

/** It compares the last names, because the common `data.` would make all short paths look alike. */
function suggestion(part: string, names: readonly string[]): string {
  const lastOf = (path: string): string => path.slice(path.lastIndexOf('.') + 1);
  const parent = part.slice(0, -lastOf(part).length || undefined);
  const siblings = names.filter((name) => name === parent + lastOf(name));
  const nearAmong = (paths: readonly string[]): string | undefined => {
    const near = nearestName(lastOf(part), paths.map(lastOf));
    return paths.find((path) => lastOf(path) === near);
  };
  const near = nearAmong(siblings) ?? nearAmong(names);
  if (near !== undefined) return `. The nearest name that they have is ${near}`;
  const ofData = names.filter((name) => name.startsWith('data.'));
  const shown = ofData.slice(0, NAMES.shownMax).join(', ');
  return shown === '' ? '' : `. They have ${shown}${ofData.length > NAMES.shownMax ? ' and more' : ''}`;
}
