/**
 * A B+ tree over an engine that may lie. Each page has the checksums of its children, each leaf those of its values, and the head that
 * of the root. So every record that is read is either the one that was saved with the head's mark, or is reported as damage, and a key
 * that is absent from its leaf is truly absent. The engine sees only numbered records.
 *
 * After bit flips, engines silently return wrong values or lose keys (E170). The tree also gives synchronous ranges, and opens
 * with one read. In return, a key that is not cached costs two or three reads, and a change rewrites its page: about 50 µs for a
 * read among a million keys, and 140 µs for a saved update.
 *
 * The caches hold only what was read. A save updates those pages and values, and leaves new ones out: most, such as the record of an
 * ended job, are not read until they expire.
 */

import { checksum } from './checksum.ts';
import { type KeyRange, lowerBound, partOf, StoreDamageError, scanKeys, scanParts } from './ordered-store.ts';
import { StoreCache, type TreeCache } from './store-cache.ts';

/** Records to write atomically, by id. Null deletes a record. */
export type RecordChanges = Map<number, string | null>;
export type ReadRecord = (id: number) => string | undefined;

/** The id of the head's record. */
export const HEAD = 0;

/** What a save records besides pages and values. */
export interface Head {
  readonly mark: string | null;
  /** The id and checksum of the root page. Null if nothing was saved yet. */
  readonly root: readonly [id: number, sum: number] | null;
  readonly nextId: number;
}

export const EMPTY_HEAD: Head = { mark: null, root: null, nextId: 1 };

interface Page {
  readonly isLeaf: boolean;
  /** A branch has the lowest key of each child, as of the last save. Deleted keys therefore leave no trace in it. */
  readonly keys: string[];
  /** The id of a child or of a value's record, or a short value itself. */
  readonly refs: (number | string)[];
  /** The checksums of those records. Null where the child or value has changed since the last save. */
  readonly sums: (number | null)[];
  /** Its memory when it was last read or saved. 0 for a new page. */
  bytes: number;
  /** Where its last entry was inserted; -1 if that is unknown. */
  insertedAt: number;
  /** Since it was last read or saved. */
  isChanged: boolean;
  /** Of a leaf: keys from its first to before this belong into it. Null if all later ones do; empty if that is unknown. */
  below: string | null;
}

/** Of the store alone: a release that does not know it rebuilds the store from the topic. */
const LAYOUT = 10;
const READABLE_LAYOUTS = [6, 7, 8, 9, LAYOUT];
/** A change rewrites its leaf, so scattered changes cost almost twice as much with 32. With 8, the tree gets too deep. */
const LEAF_ENTRIES = 16;
const BRANCH_ENTRIES = 64;
/** A page with long keys splits earlier. */
const PAGE_KEY_CHARS = 8192;
const PREFIX_CHARS_MIN = 8;
const INLINE_CHARS = 24;
/** Added values up to this length stay in a leaf that was never saved. A flood of them then costs the engine one record for each leaf. */
const PACKED_CHARS = 256;
const LEAF_SLOTS = 64;
/** Estimates of the overhead in V8. A character counts as one byte, so text outside Latin-1 takes up to twice its share. */
const ENTRY_BYTES = 64;
const PAGE_BYTES = 256;
/** Once a quarter of the changes replace something, none counts as growth. */
const REPLACING_WEIGHT = 4;
/** Starts a value that is stored as JSON, because UTF-8 cannot hold lone surrogates. */
const ESCAPE = '\u0001';

const entryBytes = (key: string, value: string): number => ENTRY_BYTES + key.length + value.length;

function pageBytes({ keys }: Page, text: string, prefix: string): number {
  return PAGE_BYTES + text.length + (ENTRY_BYTES / 2 + prefix.length) * keys.length;
}

/** A page stores this once. In an index, it is most of each key. @param keys  sorted */
function commonPrefixOf(keys: readonly string[]): string {
  const first = keys[0] ?? '';
  const last = keys.at(-1) ?? '';
  let length = 0;
  while (length < first.length && first.charCodeAt(length) === last.charCodeAt(length)) length += 1;
  // Joining the keys again costs time, which a short prefix is not worth.
  return length < PREFIX_CHARS_MIN ? '' : first.slice(0, length);
}

function withoutPrefix(keys: readonly string[], { length }: string): readonly string[] {
  if (length === 0) return keys;
  const suffixes = new Array<string>(keys.length);
  for (let at = 0; at < keys.length; at += 1) suffixes[at] = (keys[at] as string).slice(length);
  return suffixes;
}

export function parseHead(text: string): Head {
  const body = text.slice(text.indexOf(' ') + 1);
  if (text !== `${checksum(body)} ${body}`) throw new StoreDamageError('the head record fails its checksum');
  const { format, ...head } = JSON.parse(body);
  if (!READABLE_LAYOUTS.includes(format))
    throw new StoreDamageError(`the store has layout ${format}, which this release cannot read`);
  return head;
}

function formatHead(head: Head): string {
  const body = JSON.stringify({ format: LAYOUT, ...head });
  return `${checksum(body)} ${body}`;
}

function hasRoom(leaf: Page, key: string): boolean {
  return leaf.keys.length < LEAF_ENTRIES && key.length <= PAGE_KEY_CHARS / LEAF_ENTRIES;
}

/**
 * Tells most indexes apart by a few characters of their prefixes. The names of a stream's entries begin alike, and differ around the
 * `\0` after their step. Two that share a slot only lose time.
 */
function slotOf(key: string): number {
  const stepEnd = key.indexOf('\0');
  const ofStep = stepEnd < 0 ? 0 : 5 * stepEnd + key.charCodeAt(stepEnd + 3);
  return (key.charCodeAt(0) + 7 * key.charCodeAt(1) + 29 * key.charCodeAt(5) + ofStep) & (LEAF_SLOTS - 1);
}

/** Only a changed leaf is surely still in the tree, unless it is empty. The cache may have dropped any other, and read it again. */
function isInChangedLeaf(key: string, { isChanged, keys, below }: Page): boolean {
  return isChanged && keys.length > 0 && key >= (keys[0] as string) && (below === null || key < below);
}

function isOverfull({ isLeaf, keys }: Page): boolean {
  if (keys.length > (isLeaf ? LEAF_ENTRIES : BRANCH_ENTRIES)) return true;
  let chars = 0;
  for (let at = 0; at < keys.length; at += 1) chars += (keys[at] as string).length;
  return keys.length >= 4 && chars > PAGE_KEY_CHARS;
}

/** `splice` would allocate its result. */
function insertEntry({ keys, refs, sums }: Page, index: number, key: string, ref: number | string): void {
  for (let at = keys.length; at > index; at -= 1) {
    keys[at] = keys[at - 1] as string;
    refs[at] = refs[at - 1] as number | string;
    sums[at] = sums[at - 1] as number | null;
  }
  keys[index] = key;
  refs[index] = ref;
  sums[index] = null;
}

function removeEntry({ keys, refs, sums }: Page, index: number): void {
  for (const list of [keys, refs, sums]) list.splice(index, 1);
}

/** A page on the way from the root to a key, and the entry that leads on. */
interface Step {
  readonly id: number;
  readonly page: Page;
  readonly index: number;
  readonly parent: Step | null;
}

export class CheckedTree {
  /** The memory of the changes since `takeChanges`. */
  changedBytes = 0;
  /** How much of that replaces pages and values. */
  #replacingBytes = 0;
  readonly #read: ReadRecord;
  readonly #pages: StoreCache<number, Page>;
  readonly #values: StoreCache<string, string>;
  readonly #changedPages = new Map<number, Page>();
  /** Their keys are in changed leaves already, so another `set` only replaces the value here. */
  readonly #changedValues = new Map<string, string>();
  /** By `slotOf`. A backlog works through a dozen indexes side by side, each in order, so most keys are in their index's last leaf. */
  readonly #lastLeaves = Array<Page | undefined>(LEAF_SLOTS).fill(undefined);
  #records: RecordChanges = new Map();
  #nextId: number;
  /** No save has a record from this id on. */
  #firstUnsavedId: number;
  #rootId: number;
  #rootSum: number | null;

  constructor(head: Head, read: ReadRecord, cache: TreeCache) {
    this.#read = read;
    this.#pages = new StoreCache(cache.pages, (_id, page) => page.bytes);
    this.#values = new StoreCache(cache.values, entryBytes);
    this.#nextId = this.#firstUnsavedId = head.nextId;
    this.#rootId = head.root?.[0] ?? this.#addPage(true, [], [], []);
    this.#rootSum = head.root?.[1] ?? null;
    this.changedBytes = 0;
  }

  /** See `OrderedStore`. New keys that are scattered among saved ones do not count, because each save rewrites their pages. */
  get growthBytes(): number {
    return Math.max(0, this.changedBytes - REPLACING_WEIGHT * this.#replacingBytes);
  }

  get(key: string): string | null {
    const known = this.#changedValues.get(key) ?? this.#values.get(key);
    if (known !== undefined) return known;
    const page = this.#leafOf(key);
    const index = lowerBound(page.keys, key);
    if (page.keys[index] !== key) return null;
    const value = this.#value(page, index);
    this.#cacheValue(key, value);
    return value;
  }

  keys(range: KeyRange): string[] {
    const found: string[] = [];
    const visit = (page: Page): void => {
      if (page.isLeaf) scanKeys(page.keys, range, found);
      else scanParts(page.keys, range, found, (index) => visit(this.#child(page, index)));
    };
    visit(this.#page(this.#rootId, this.#rootSum));
    return found;
  }

  set(key: string, value: string | null): void {
    const earlier = this.#changedValues.get(key);
    if (value === null) this.#remove(key);
    else {
      if (earlier === undefined) this.#open(key, value);
      this.#changedValues.set(key, value);
      this.changedBytes += entryBytes(key, value);
    }
    if (earlier !== undefined) this.changedBytes -= entryBytes(key, earlier);
  }

  add(key: string, value: string): boolean {
    const leaf = this.#leafOf(key);
    const index = lowerBound(leaf.keys, key);
    if (leaf.keys[index] === key) return false;
    // Most keys of an index go to a leaf that has just changed, and has room. They need no path.
    const path = leaf.isChanged && hasRoom(leaf, key) ? null : this.#pathTo(key);
    const page = path?.page ?? leaf;
    if (path !== null) this.#markChanged(path);
    insertEntry(page, index, key, '');
    page.sums[index] = this.#putValue(page, index, value, page.bytes === 0 ? PACKED_CHARS : INLINE_CHARS);
    this.changedBytes += entryBytes(key, value);
    if (path === null) page.insertedAt = index;
    else this.#split(path, key);
    return true;
  }

  /** Does a part of the work of `takeChanges` ahead. Reads and changes may follow. @returns whether more is left */
  prepareChanges(bytes: number): boolean {
    this.#rootSum ??= this.#savePage(this.#rootId, { bytes });
    return this.#rootSum === null;
  }

  /** From now on, `read` must return these records. */
  takeChanges(mark: string): RecordChanges {
    this.prepareChanges(Infinity);
    const records = this.#records;
    records.set(HEAD, formatHead({ mark, root: [this.#rootId, this.#rootSum as number], nextId: this.#nextId }));
    this.#firstUnsavedId = this.#nextId;
    this.#records = new Map();
    this.#lastLeaves.fill(undefined);
    this.changedBytes = 0;
    this.#replacingBytes = 0;
    return records;
  }

  /** Reads every saved page and value. Yields the number of keys of each sound leaf, and each damage. */
  *check(id = this.#rootId, sum = this.#rootSum): Generator<number | StoreDamageError> {
    try {
      const page = this.#page(id, sum);
      for (const [index, ref] of page.refs.entries()) {
        if (page.isLeaf) this.#value(page, index);
        else yield* this.check(ref as number, page.sums[index]);
      }
      if (page.isLeaf) yield page.keys.length;
    } catch (error) {
      if (!(error instanceof StoreDamageError)) throw error;
      yield error;
    }
  }

  close(): void {
    this.#pages.close();
    this.#values.close();
  }

  #checked(id: number, sum: number | null | undefined): string {
    const unsaved = this.#records.get(id);
    if (unsaved != null) return unsaved;
    const text = this.#read(id);
    if (text === undefined) throw new StoreDamageError(`record ${id} is missing`);
    if (checksum(text) !== sum) throw new StoreDamageError(`record ${id} fails its checksum`);
    return text;
  }

  #page(id: number, sum: number | null | undefined): Page {
    const known = sum === null ? this.#changedPages.get(id) : this.#pages.get(id);
    return known ?? this.#readPage(id, sum);
  }

  /** Inside `#page`, its closure would make every lookup allocate. */
  #readPage(id: number, sum: number | null | undefined): Page {
    const text = this.#checked(id, sum);
    const [isLeaf, suffixes, refs, sums, prefix = ''] = JSON.parse(text);
    const keys = prefix === '' ? suffixes : suffixes.map((suffix: string) => prefix + suffix);
    const page: Page = { isLeaf, keys, refs, sums, bytes: 0, insertedAt: -1, isChanged: false, below: '' };
    page.bytes = pageBytes(page, text, prefix);
    this.#pages.set(id, page);
    return page;
  }

  #child(branch: Page, index: number): Page {
    return this.#page(branch.refs[index] as number, branch.sums[index]);
  }

  #value(leaf: Page, index: number): string {
    const ref = leaf.refs[index] as number | string;
    if (typeof ref === 'string') return ref;
    const text = this.#checked(ref, leaf.sums[index]);
    return text.startsWith(ESCAPE) ? JSON.parse(text.slice(1)) : text;
  }

  /** Index entries are read by range, so they would only crowd the cache. */
  #cacheValue(key: string, value: string): void {
    if (value === '') this.#values.delete(key);
    else this.#values.set(key, value);
  }

  #leafOf(key: string): Page {
    const slot = slotOf(key);
    const last = this.#lastLeaves[slot];
    if (last !== undefined && isInChangedLeaf(key, last)) return last;
    let page = this.#page(this.#rootId, this.#rootSum);
    let below: string | null = null;
    while (!page.isLeaf) {
      const index = partOf(page.keys, key);
      if (index + 1 < page.keys.length) below = page.keys[index + 1] as string;
      page = this.#page(page.refs[index] as number, page.sums[index]);
    }
    // Only its own split lowers that bound.
    page.below = below;
    if (page.isChanged) this.#lastLeaves[slot] = page;
    return page;
  }

  /** From the leaf up to the root. It changes nothing, so damage on the way leaves the tree as it was. */
  #pathTo(key: string): Step {
    let parent: Step | null = null;
    let id = this.#rootId;
    let page = this.#page(id, this.#rootSum);
    while (!page.isLeaf) {
      const index = partOf(page.keys, key);
      parent = { id, page, index, parent };
      id = page.refs[index] as number;
      page = this.#page(id, page.sums[index]);
    }
    return { id, page, index: lowerBound(page.keys, key), parent };
  }

  /** The pages above a changed one are changed too. */
  #markChanged({ id, page, parent }: Step): void {
    if ((parent === null ? this.#rootSum : parent.page.sums[parent.index]) === null) return;
    page.isChanged = true;
    this.#changedPages.set(id, page);
    this.#pages.delete(id);
    this.changedBytes += page.bytes;
    this.#replacingBytes += page.bytes;
    if (parent === null) this.#rootSum = null;
    else {
      parent.page.sums[parent.index] = null;
      this.#markChanged(parent);
    }
  }

  #addPage(isLeaf: boolean, keys: Page['keys'], refs: Page['refs'], sums: Page['sums']): number {
    this.#changedPages.set(this.#nextId, {
      isLeaf,
      keys,
      refs,
      sums,
      bytes: 0,
      insertedAt: -1,
      isChanged: true,
      below: '',
    });
    this.changedBytes += PAGE_BYTES;
    return this.#nextId++;
  }

  #dropPage(id: number): void {
    this.#changedPages.delete(id);
    this.#dropRecord(id);
  }

  #dropRecord(id: number): void {
    if (id >= this.#firstUnsavedId) this.#records.delete(id);
    else this.#records.set(id, null);
  }

  /** Gives the key an entry that the next save fills. */
  #open(key: string, value: string): void {
    const found = this.#leafOf(key);
    const index = lowerBound(found.keys, key);
    const isThere = found.keys[index] === key;
    const path = found.isChanged && (isThere || hasRoom(found, key)) ? null : this.#pathTo(key);
    const leaf = path?.page ?? found;
    if (path !== null) this.#markChanged(path);
    if (isThere) {
      leaf.sums[index] = null;
      this.#replacingBytes += entryBytes(key, value);
      return;
    }
    insertEntry(leaf, index, key, '');
    if (path === null) leaf.insertedAt = index;
    else this.#split(path, key);
  }

  #split(path: Step, added: string): void {
    const { page: leaf, index } = path;
    // Most indexes grow at the end of a range. Halving would leave all their leaves half empty.
    const isAppended = index === leaf.insertedAt + 1 && 2 * index > leaf.keys.length;
    leaf.insertedAt = index;
    // Measuring the other keys would load each of them from memory.
    if (leaf.keys.length <= LEAF_ENTRIES && added.length <= PAGE_KEY_CHARS / LEAF_ENTRIES) return;
    for (let step: Step | null = path; step !== null && isOverfull(step.page); step = step.parent) {
      const { id, page, parent } = step;
      const cut = page.isLeaf && isAppended ? Math.min(index + 1, page.keys.length - 1) : page.keys.length >> 1;
      const lowest = page.keys[cut] as string;
      page.below = lowest;
      const upper = this.#addPage(page.isLeaf, page.keys.splice(cut), page.refs.splice(cut), page.sums.splice(cut));
      if (parent === null) this.#rootId = this.#addPage(false, ['', lowest], [id, upper], [null, null]);
      else insertEntry(parent.page, parent.index + 1, lowest, upper);
    }
  }

  /** Pages are never merged, only dropped when they are empty. */
  #remove(key: string): void {
    const leaf = this.#leafOf(key);
    const index = lowerBound(leaf.keys, key);
    if (leaf.keys[index] !== key) return;
    // As in `add`, most keys need no path.
    const path = leaf.isChanged && leaf.keys.length > 1 ? null : this.#pathTo(key);
    if (path !== null) this.#markChanged(path);
    const ref = (path?.page ?? leaf).refs[index];
    if (typeof ref === 'number') this.#dropValue(ref);
    this.#changedValues.delete(key);
    this.#values.delete(key);
    if (path === null) return removeEntry(leaf, index);
    for (let step: Step | null = path; step !== null; step = step.parent) {
      removeEntry(step.page, step.index);
      if (step.page.keys.length > 0) return;
      this.#dropPage(step.id);
    }
    this.#rootId = this.#addPage(true, [], [], []);
  }

  #dropValue(id: number): void {
    this.#dropRecord(id);
    this.changedBytes += ENTRY_BYTES;
  }

  /** Returns the page's checksum, or null if no bytes are left before it is complete. */
  #savePage(id: number, left: { bytes: number }): number | null {
    const page = this.#changedPages.get(id) as Page;
    const { isLeaf, keys, refs, sums } = page;
    for (let index = sums.indexOf(null); index >= 0; index = sums.indexOf(null, index + 1)) {
      if (left.bytes <= 0) return null;
      if (isLeaf) sums[index] = this.#saveValue(page, index, left);
      else {
        const child = this.#child(page, index);
        sums[index] = this.#savePage(refs[index] as number, left);
        if (sums[index] === null) return null;
        keys[index] = child.keys[0] as string;
      }
    }
    const prefix = commonPrefixOf(keys);
    const text = JSON.stringify([isLeaf, withoutPrefix(keys, prefix), refs, sums, prefix]);
    this.#records.set(id, text);
    page.bytes = pageBytes(page, text, prefix);
    page.isChanged = false;
    left.bytes -= page.bytes;
    this.#changedPages.delete(id);
    if (id < this.#firstUnsavedId) this.#pages.set(id, page);
    return checksum(text);
  }

  #saveValue(leaf: Page, index: number, left: { bytes: number }): number {
    const key = leaf.keys[index] as string;
    const value = this.#changedValues.get(key) as string;
    this.#changedValues.delete(key);
    left.bytes -= entryBytes(key, value);
    if (this.#values.has(key)) this.#cacheValue(key, value);
    return this.#putValue(leaf, index, value, INLINE_CHARS);
  }

  /** Returns the value's checksum. */
  #putValue(leaf: Page, index: number, value: string, inlineChars: number): number {
    const ref = leaf.refs[index];
    if (value.length <= inlineChars) {
      if (typeof ref === 'number') this.#dropValue(ref);
      leaf.refs[index] = value;
      return 0;
    }
    const id = typeof ref === 'number' ? ref : this.#nextId++;
    const text = value.isWellFormed() && value[0] !== ESCAPE ? value : ESCAPE + JSON.stringify(value);
    leaf.refs[index] = id;
    this.#records.set(id, text);
    return checksum(text);
  }
}
