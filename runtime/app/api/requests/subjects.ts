/** Lists the subjects of the ensemble's schema registry, and those of external registries that the configuration uses. */

import { fieldsOf } from '../../../../core/events/registry/registry-input.ts';
import { publicUrl } from '../../../events/registry/external-registry.ts';
import type { Runtime } from '../../assembly/runtime.ts';

export interface SubjectReport {
  readonly subject: string;
  /** The URL of an external registry, of which only the subject's name is known here; null: the ensemble's. */
  readonly registry: string | null;
  readonly compatibility: string | null;
  /** The topics that the configuration binds to it. */
  readonly topics: readonly string[];
  /** Oldest first. */
  readonly versions: readonly { readonly version: number; readonly id: number; readonly schemaType: string }[];
}

export async function subjectsOf({ pipelines }: Runtime): Promise<readonly SubjectReport[]> {
  const api = await pipelines.registry();
  const listed = await api('GET', '/schemas');
  const versions = new Map<string, SubjectReport['versions'][number][]>();
  for (const { subject, version, id, schemaType = 'AVRO' } of (Array.isArray(listed) ? listed : []).map(fieldsOf)) {
    const known = versions.getOrInsert(String(subject), []);
    known.push({ version: Number(version), id: Number(id), schemaType: String(schemaType) });
  }
  const uses = Object.entries(pipelines.config.schemas).map(([topic, { subject = `${topic}-value`, from }]) => {
    return { topic, subject, registry: from === undefined || from === 'registry' ? null : publicUrl(from) };
  });
  const own = Array.from(versions, async ([subject, all]): Promise<SubjectReport> => {
    const config = fieldsOf(await api('GET', `/config/${encodeURIComponent(subject)}?defaultToGlobal=true`));
    const topics = uses.filter((use) => use.subject === subject && use.registry === null).map(({ topic }) => topic);
    return { subject, registry: null, compatibility: String(config.compatibilityLevel), topics, versions: all };
  });
  const external = uses
    .filter(({ registry }) => registry !== null)
    .map(({ topic, ...use }) => ({ ...use, compatibility: null, topics: [topic], versions: [] }));
  return [...(await Promise.all(own)), ...external];
}
