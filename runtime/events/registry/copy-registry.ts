/**
 * Copies the schemas of one registry to another with their ids and version numbers, so that stored records still decode.
 *
 * Nothing is written unless every id and version is free at the target, or holds the same schema already. Each subject is in
 * import mode while it is written. A copy that was interrupted can be repeated.
 * Source: Confluent's documentation, "Migrate Schemas".
 */

import { isNotFound } from '../../../core/events/registry/registry-error.ts';
import { fieldsOf, sourceIn } from '../../../core/events/registry/registry-input.ts';
import type { SchemaSource } from '../../../core/events/registry/registry-state.ts';
import { asList } from '../../../core/events/schemas/schema-compatibility.ts';
import type { RegistryApi } from './registry-api.ts';
import { fetchSchema, SchemaCache, subjectPath } from './schema-cache.ts';

const CONFLICTS_SHOWN = 10;

export interface CopyReport {
  readonly subjects: number;
  readonly versions: number;
  /** The others were there already. */
  readonly copied: number;
}

interface Entry {
  readonly subject: string;
  readonly version: number;
  readonly id: number;
  readonly isDeleted: boolean;
  readonly source: SchemaSource;
}

/** @throws Error that lists the conflicts, with nothing changed; any error of either registry */
export async function copyRegistry({ from, to }: { from: RegistryApi; to: RegistryApi }): Promise<CopyReport> {
  const subjects = asList(await from('GET', '/subjects?deleted=true')).map(String);
  const entries: Entry[] = [];
  for (const subject of subjects) entries.push(...(await entriesOf(from, subject)));
  const missing = await missingAt(to, from, entries);
  const modes = new Map<string, unknown>();
  try {
    for (const entry of inOrder(missing)) {
      const { subject, version, id, source } = entry;
      if (!modes.has(subject)) modes.set(subject, await beginImport(to, subject));
      const added = fieldsOf(await to('POST', `${subjectPath(subject)}/versions`, { ...source, id, version }));
      if (added.id !== id) throw new Error(`the target gave ${nameOf(entry)} the id ${added.id} instead of ${id}`);
    }
  } finally {
    for (const [subject, mode] of modes) await endImport(to, subject, mode);
  }
  // An earlier copy may have been interrupted after its last import.
  for (const subject of subjects) if ((await modeOf(to, subject)) === 'IMPORT') await endImport(to, subject, undefined);
  // Last, and those that refer to others first: a deleted version cannot be referred to.
  for (const { subject, version, isDeleted } of inOrder(entries).reverse()) {
    if (isDeleted) await to('DELETE', `${subjectPath(subject)}/versions/${version}`).catch(orNothing);
  }
  for (const subject of subjects) await copyConfig(from, to, subject);
  return { subjects: subjects.length, versions: entries.length, copied: missing.length };
}

async function entriesOf(api: RegistryApi, subject: string): Promise<readonly Entry[]> {
  const path = `${subjectPath(subject)}/versions`;
  const live = asList(await api('GET', path).catch(orNothing));
  const entries: Entry[] = [];
  for (const version of asList(await api('GET', `${path}?deleted=true`)).map(Number)) {
    const found = await api('GET', `${path}/${version}?deleted=true`);
    const id = Number(fieldsOf(found).id);
    const source = sourceIn(found);
    // Registries derive different message indexes from some texts, but not from a descriptor.
    const { schema } = source.schemaType === 'PROTOBUF' ? (await fetchSchema(api, id)).source : source;
    entries.push({ subject, version, id, isDeleted: !live.includes(version), source: { ...source, schema } });
  }
  return entries;
}

async function missingAt(to: RegistryApi, from: RegistryApi, entries: readonly Entry[]): Promise<readonly Entry[]> {
  const [ours, theirs] = [new SchemaCache(from, () => 0), new SchemaCache(to, () => 0)];
  const conflicts = new Set<string>();
  const missing: Entry[] = [];
  for (const entry of entries) {
    const { subject, version, id } = entry;
    const holder = await theirs.schema(id).catch(orNothing);
    const there = await to('GET', `${subjectPath(subject)}/versions/${version}?deleted=true`).catch(orNothing);
    if (holder !== null && holder.canonical !== (await ours.schema(id)).canonical)
      conflicts.add(`id ${id} is another schema`);
    if (there === null) missing.push(entry);
    else if (fieldsOf(there).id !== id) conflicts.add(`${nameOf(entry)} has the id ${fieldsOf(there).id}, not ${id}`);
  }
  if (conflicts.size === 0) return missing;
  const more = conflicts.size > CONFLICTS_SHOWN ? `, and ${conflicts.size - CONFLICTS_SHOWN} more` : '';
  throw new Error(
    `nothing was copied, because at the target ${[...conflicts].slice(0, CONFLICTS_SHOWN).join('; ')}${more}`,
  );
}

/** Each after the versions that it refers to. */
function inOrder(entries: readonly Entry[]): Entry[] {
  const waiting = new Map(entries.map((entry) => [nameOf(entry), entry]));
  const ordered: Entry[] = [];
  const visit = (name: string): void => {
    const entry = waiting.get(name);
    if (entry === undefined) return;
    waiting.delete(name);
    for (const reference of entry.source.references) visit(nameOf(reference));
    ordered.push(entry);
  };
  for (const entry of entries.toSorted((a, b) => a.version - b.version)) visit(nameOf(entry));
  return ordered;
}

/** @returns the mode to go back to; undefined: the subject had none, or an interrupted copy left it in import mode */
async function beginImport(api: RegistryApi, subject: string): Promise<unknown> {
  const mode = await modeOf(api, subject);
  if (mode === 'READONLY') throw new Error(`the subject ${subject} is read-only at the target`);
  await api('PUT', `${modePath(subject)}?force=true`, { mode: 'IMPORT' });
  return mode === 'IMPORT' ? undefined : mode;
}

async function endImport(api: RegistryApi, subject: string, mode: unknown): Promise<void> {
  const path = modePath(subject);
  await (mode === undefined ? api('DELETE', path).catch(orNothing) : api('PUT', path, { mode }));
}

async function modeOf(api: RegistryApi, subject: string): Promise<unknown> {
  return fieldsOf(await api('GET', modePath(subject)).catch(orNothing)).mode;
}

function modePath(subject: string): string {
  return `/mode/${encodeURIComponent(subject)}`;
}

/** Copies the effective settings, even if they come from the registry's defaults. The target's own defaults are unchanged. */
async function copyConfig(from: RegistryApi, to: RegistryApi, subject: string): Promise<void> {
  const path = `/config/${encodeURIComponent(subject)}`;
  const configAt = async (api: RegistryApi) => {
    const config = { ...fieldsOf(await api('GET', '/config')), ...fieldsOf(await api('GET', path).catch(orNothing)) };
    return { compatibility: config.compatibilityLevel, normalize: config.normalize === true };
  };
  const [wanted, found] = [await configAt(from), await configAt(to)];
  if (wanted.normalize !== found.normalize) await to('PUT', path, wanted);
  else if (wanted.compatibility !== found.compatibility) await to('PUT', path, { compatibility: wanted.compatibility });
}

function nameOf({ subject, version }: Pick<Entry, 'subject' | 'version'>): string {
  return `version ${version} of ${subject}`;
}

function orNothing(error: unknown): null {
  if (isNotFound(error)) return null;
  throw error;
}
