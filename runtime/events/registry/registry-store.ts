/**
 * Keeps the state of the schema registry in znodes, as JSON, and a copy of it in memory:
 *
 *     /threadkeeper/registry                  the last id, the registry's settings, the names of the subjects
 *     /threadkeeper/registry/subject-<name>   the versions and settings of a subject; the name is percent-encoded
 *     /threadkeeper/registry/schema-<id>      a schema
 *
 * Every change is one transaction that also sets the first znode, at its version. So processes that share an ensemble never
 * give out an id twice, and one read tells whether the copy is current.
 */

import { randomUUID } from 'node:crypto';
import type { Change } from '../../../core/events/registry/registry-changes.ts';
import { RegistryError } from '../../../core/events/registry/registry-error.ts';
import {
  EMPTY_REGISTRY,
  type RegistryState,
  type Settings,
  type StoredSchema,
  type Subject,
} from '../../../core/events/registry/registry-state.ts';
import type { ZnodeOp } from '../../../core/events/results/znode-op.ts';
import { SerialQueue } from '../../../core/kit/serial-queue.ts';
import { parentsOf, type Znodes, type ZnodeValue } from '../shared/znodes.ts';

const ROOT = '/threadkeeper/registry';
/** Below ZooKeeper's default limit for a request. */
const TRANSACTION_BYTES_MAX = 1_000_000;
const ATTEMPTS_MAX = 50;
const READS_AT_ONCE = 64;

interface Head extends Settings {
  readonly lastId: number;
  readonly subjects: readonly string[];
  /** Random: a restored tree may have the same znode version with other content. */
  readonly change: string;
}

interface Copy {
  readonly head: ZnodeValue | null;
  readonly state: RegistryState;
  /** The version of each subject's znode. */
  readonly versions: ReadonlyMap<string, number>;
}

const NOTHING: Copy = { head: null, state: EMPTY_REGISTRY, versions: new Map() };
const subjectPath = (name: string): string => `${ROOT}/subject-${encodeURIComponent(name)}`;
const schemaPath = (id: number): string => `${ROOT}/schema-${id}`;

export class RegistryStore {
  readonly #znodes: Znodes;
  #copy = NOTHING;
  /** Loads and changes run one at a time. Never rejects. */
  readonly #queue = new SerialQueue();

  constructor(znodes: Znodes) {
    this.#znodes = znodes;
  }

  async read(): Promise<RegistryState> {
    const copy = this.#copy;
    if (isSame(await this.#znodes.read(ROOT), copy.head)) return copy.state;
    return (await this.#queue.run(() => this.#load())).state;
  }

  /** Makes later reads see what other processes have registered, even if this session's server lags behind the leader. */
  async catchUp(): Promise<void> {
    await this.#znodes.commit([{ type: 'check', path: ROOT, version: -1 }]);
  }

  /** Stores what `decide` returns. It is called again if another process was faster. */
  change<Result>(decide: (state: RegistryState) => Change<Result> | Promise<Change<Result>>): Promise<Result> {
    return this.#queue.run(async () => {
      for (let attempt = 1; attempt <= ATTEMPTS_MAX; attempt += 1) {
        const copy = await this.#load();
        const { state, result } = await decide(copy.state);
        if (state === copy.state || (await this.#store(copy, state))) return result;
      }
      throw new RegistryError('storeFailed', 'Other processes keep changing the registry: try again');
    });
  }

  async #store(before: Copy, state: RegistryState): Promise<boolean> {
    const { lastId, compatibility, mode, normalize } = state;
    const subjects = [...state.subjects.keys()];
    const data = bytesOf({ lastId, compatibility, mode, normalize, subjects, change: randomUUID() } satisfies Head);
    const { head } = before;
    const versions = new Map(before.versions);
    const ops: ZnodeOp[] = [
      ...(head === null ? await this.#missingParents() : []),
      head === null ? { type: 'create', path: ROOT, data } : { type: 'set', path: ROOT, data, version: head.version },
      ...subjectOps(before.state, state, versions),
      ...schemaOps(before.state, state),
    ];
    const size = ops.reduce((sum, op) => sum + op.path.length + ('data' in op ? op.data.length : 0), 0);
    if (size > TRANSACTION_BYTES_MAX) {
      const message = `The schema and the list of subjects take ${size} bytes, and at most ${TRANSACTION_BYTES_MAX} can be stored at once`;
      throw new RegistryError('schemaTooLarge', message);
    }
    const isStored = (await this.#znodes.commit(ops)) === 'committed';
    this.#copy = isStored ? { head: { data, version: (head?.version ?? -1) + 1 }, state, versions } : NOTHING;
    return isStored;
  }

  async #missingParents(): Promise<readonly ZnodeOp[]> {
    const paths = parentsOf(ROOT);
    const found = await this.#readAll(paths);
    return paths.flatMap((path, at) => (found[at] === null ? { type: 'create', path, data: new Uint8Array(0) } : []));
  }

  async #load(): Promise<Copy> {
    for (let head = await this.#znodes.read(ROOT); !isSame(head, this.#copy.head);) {
      const [loaded] = await Promise.allSettled([head === null ? NOTHING : this.#loadAt(head)]);
      // The parts fit together only if nothing has changed meanwhile.
      const after = await this.#znodes.read(ROOT);
      if (!isSame(head, after)) head = after;
      else if (loaded.status === 'rejected') throw loaded.reason;
      else this.#copy = loaded.value;
    }
    return this.#copy;
  }

  async #loadAt(head: ZnodeValue): Promise<Copy> {
    const { subjects: names, change: _, ...settings } = jsonIn<Head>(ROOT, head);
    const found = await this.#readAll(names.map(subjectPath));
    const subjects = new Map(names.map((name, at) => [name, jsonIn<Subject>(subjectPath(name), found[at])]));
    const ids = [...new Set([...subjects.values()].flatMap(({ versions }) => versions.map(({ id }) => id)))];
    const texts = await this.#readAll(ids.map(schemaPath));
    const schemas = new Map(ids.map((id, at) => [id, jsonIn<StoredSchema>(schemaPath(id), texts[at])]));
    const versions = new Map(names.map((name, at) => [name, found[at]?.version ?? 0]));
    return { head, state: { ...settings, subjects, schemas }, versions };
  }

  async #readAll(paths: readonly string[]): Promise<readonly (ZnodeValue | null)[]> {
    const found: (ZnodeValue | null)[] = [];
    for (let at = 0; at < paths.length; at += READS_AT_ONCE) {
      found.push(...(await Promise.all(paths.slice(at, at + READS_AT_ONCE).map((path) => this.#znodes.read(path)))));
    }
    return found;
  }
}

/** @param versions  is updated to what the znodes will have */
function* subjectOps(before: RegistryState, after: RegistryState, versions: Map<string, number>): Iterable<ZnodeOp> {
  for (const name of new Set([...before.subjects.keys(), ...after.subjects.keys()])) {
    const subject = after.subjects.get(name);
    if (subject === before.subjects.get(name)) continue;
    const [path, version = -1] = [subjectPath(name), versions.get(name)];
    if (subject === undefined) {
      versions.delete(name);
      yield { type: 'delete', path, version };
      continue;
    }
    versions.set(name, version + 1);
    const data = bytesOf(subject);
    yield version === -1 ? { type: 'create', path, data } : { type: 'set', path, data, version };
  }
}

function* schemaOps(before: RegistryState, after: RegistryState): Iterable<ZnodeOp> {
  for (const [id, schema] of after.schemas) {
    if (!before.schemas.has(id)) yield { type: 'create', path: schemaPath(id), data: bytesOf(schema) };
  }
  for (const id of before.schemas.keys()) {
    if (!after.schemas.has(id)) yield { type: 'delete', path: schemaPath(id), version: -1 };
  }
}

function isSame(a: ZnodeValue | null, b: ZnodeValue | null): boolean {
  return a === null || b === null ? a === b : a.version === b.version && Buffer.compare(a.data, b.data) === 0;
}

function bytesOf(value: unknown): Buffer {
  return Buffer.from(JSON.stringify(value));
}

/** Only this file writes these znodes, so JSON in them has the expected shape. */
function jsonIn<Value>(path: string, found: ZnodeValue | null | undefined): Value {
  try {
    return JSON.parse(Buffer.from(found?.data ?? []).toString()) as Value;
  } catch {
    throw new RegistryError('storeFailed', `The znode ${path} is missing or damaged: restore it from a backup`);
  }
}
