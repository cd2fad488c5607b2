/** Earlier releases kept a schema's versions in `/threadkeeper/schemas/<topic>/<number>`. They move to the registry, with their numbers. */

import { addVersion, type Change } from '../../../../core/events/registry/registry-changes.ts';
import { RegistryError } from '../../../../core/events/registry/registry-error.ts';
import { codeSource, fieldsOf, jsonSource } from '../../../../core/events/registry/registry-input.ts';
import type { RegistryState } from '../../../../core/events/registry/registry-state.ts';
import { candidateOf } from '../../../events/registry/schema-registry.ts';
import type { Znodes } from '../../../events/shared/znodes.ts';

export type Apply = <Result>(decide: (state: RegistryState) => Promise<Change<Result>>) => Promise<Result>;
type Target = { readonly topic: string; readonly subject: string; readonly registers: boolean };

/** Can be repeated after a crash: the old znodes go last. They stay if clients have given the subject other versions. */
export async function moveEarlierVersions(znodes: Znodes, { topic, subject, registers }: Target, apply: Apply) {
  const path = `/threadkeeper/schemas/${topic}`;
  const read = async (at: string) => {
    const found = await znodes.read(at);
    return found === null ? null : fieldsOf(JSON.parse(Buffer.from(found.data).toString()));
  };
  const head = await read(path);
  if (head === null) return;
  const moved: string[] = [];
  for (let version = 1; version <= Number(head.latest); version += 1) {
    const text = await read(`${path}/${version}`);
    if (text === null) continue;
    const { kind, schema, vendor } = text;
    const source = kind === 'json-schema' ? jsonSource(schema) : codeSource({ vendor, version: text.version });
    try {
      await apply(async (state) => addVersion(state, subject, (await candidateOf(state, source)).stored, { version }));
    } catch (error) {
      if (error instanceof RegistryError && error.status === 422) return;
      throw error;
    }
    moved.push(`${path}/${version}`);
  }
  if (registers) await znodes.commit([...moved, path].map((one) => ({ type: 'delete', path: one, version: -1 })));
}
