/**
 * Reads schemas from a registry, ours or an external one, and remembers them. A schema never changes, so records whose schema
 * is known decode while the registry is away. Answers that can change are remembered for a second.
 */

import { REGISTRY_CODES, RegistryError } from '../../../core/events/registry/registry-error.ts';
import { fieldsOf, sourceIn } from '../../../core/events/registry/registry-input.ts';
import type { SchemaSource } from '../../../core/events/registry/registry-state.ts';
import { format4Decoders } from './formats/old-records.ts';
import type { ParsedSchema } from './formats/parsed-schema.ts';
import { parseSchema } from './parse-schema.ts';
import type { RegistryApi } from './registry-api.ts';

const FRESH_MS = 1000;
/** The cache size for each kind of response. The oldest entry is evicted first. */
const REMEMBERED_MAX = 1000;

const { subjectNotFound, versionNotFound, schemaNotFound, invalidSchema, invalidRuleSet } = REGISTRY_CODES;
const FINAL: readonly number[] = [subjectNotFound, versionNotFound, schemaNotFound, invalidSchema, invalidRuleSet];

/** Whether the registry has answered, and asking again would not help. */
export function isFinal(error: unknown): error is RegistryError {
  return error instanceof RegistryError && FINAL.includes(error.errorCode);
}

export function subjectPath(subject: string): string {
  return `/subjects/${encodeURIComponent(subject)}`;
}

/**
 * Where a Protobuf text has a map before a nested message, the registry's descriptor decides about the message indexes, as it
 * does for Confluent's clients. Confluent's registry prints all fields first, whatever their place was.
 */
export async function fetchSchema(
  api: RegistryApi,
  id: number,
): Promise<{ source: SchemaSource; parsed: ParsedSchema }> {
  const fetchAs = async (query: string) => {
    const source = sourceIn(await api('GET', `/schemas/ids/${id}${query}`));
    const parsed = await parseSchema(source, async ({ subject, version }) =>
      sourceIn(await api('GET', `${subjectPath(subject)}/versions/${version}?deleted=true`)),
    );
    return { source, parsed };
  };
  const text = await fetchAs('');
  if (text.source.schemaType !== 'PROTOBUF' || !format4Decoders.has(text.parsed)) return text;
  return await fetchAs('?format=serialized').catch((error: unknown) => {
    // A schema with a group can be read only as text.
    if (isFinal(error)) return text;
    throw error;
  });
}

export class SchemaCache {
  readonly #api: RegistryApi;
  readonly #schemas: ResponseCache<ParsedSchema>;
  readonly #members: ResponseCache<void>;
  readonly #latest: ResponseCache<number>;
  readonly #lastKnown = new Map<string, number>();

  constructor(api: RegistryApi, elapsedMs: () => number) {
    this.#api = api;
    this.#schemas = new ResponseCache(Infinity, elapsedMs);
    this.#members = new ResponseCache(Infinity, elapsedMs);
    this.#latest = new ResponseCache(FRESH_MS, elapsedMs);
  }

  schema(id: number): Promise<ParsedSchema> {
    return this.#schemas.get(String(id), async () => (await fetchSchema(this.#api, id)).parsed);
  }

  /** @throws RegistryError unless the schema is a version of the subject. Soft-deleted versions count. */
  checkVersion(id: number, subject: string): Promise<void> {
    return this.#members.get(`${id} ${subject}`, async () => {
      const uses = await this.#api('GET', `/schemas/ids/${id}/versions?deleted=true`);
      if (Array.isArray(uses) && uses.some((use) => fieldsOf(use).subject === subject)) return;
      throw new RegistryError('schemaNotFound', `schema ${id} is not a version of the subject ${subject}`);
    });
  }

  /** The id of the subject's latest version, or of the latest known one while the registry is unavailable. */
  latest(subject: string): Promise<number> {
    return this.#latest.get(subject, async () => {
      try {
        const id = Number(fieldsOf(await this.#api('GET', `${subjectPath(subject)}/versions/latest`)).id);
        this.#lastKnown.set(subject, id);
        return id;
      } catch (error) {
        const known = this.#lastKnown.get(subject);
        if (known === undefined || isFinal(error)) throw error;
        return known;
      }
    });
  }

  /** Makes the next call of `latest` query the registry. */
  forgetLatest(subject: string): void {
    this.#latest.forget(subject);
  }
}

/** Failures are remembered too, briefly: a flood of bad records must not become a flood of requests. */
class ResponseCache<Value> {
  readonly #keptMs: number;
  readonly #elapsedMs: () => number;
  readonly #known = new Map<string, { readonly answer: Promise<Value>; untilMs: number }>();

  constructor(keptMs: number, elapsedMs: () => number) {
    this.#keptMs = keptMs;
    this.#elapsedMs = elapsedMs;
  }

  get(key: string, ask: () => Promise<Value>): Promise<Value> {
    const known = this.#known.get(key);
    if (known !== undefined && (known.untilMs === Infinity || known.untilMs > this.#elapsedMs())) return known.answer;
    const entry = { answer: ask(), untilMs: Infinity };
    const keep = (ms: number) => (): void => {
      entry.untilMs = this.#elapsedMs() + ms;
    };
    entry.answer.then(keep(this.#keptMs), keep(FRESH_MS));
    this.#known.set(key, entry);
    const [oldest] = this.#known.keys();
    if (oldest !== undefined && this.#known.size > REMEMBERED_MAX) this.#known.delete(oldest);
    return entry.answer;
  }

  forget(key: string): void {
    this.#known.delete(key);
  }
}
