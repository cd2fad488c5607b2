/** A configuration as its author reads it: without the insides of plugins, and compared setting by setting. Pass it without its secrets. */

import { isPlain } from './differences.ts';

export interface SettingChange {
  /** Such as `pipelines.mail.handler.concurrency`. A pipeline goes by its name, which an insertion does not change. */
  readonly setting: string;
  /** As JSON. Absent if it is not set. */
  readonly old?: string | undefined;
  readonly new?: string | undefined;
}

/** A plugin that a program has passed as an object becomes its name. */
export function asWritten(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(asWritten);
  if (!isPlain(value)) return value;
  if (isPlugin(value)) return `(the code of ${value.name})`;
  // The options of a stream only repeat its steps.
  const isDerived = (name: string): boolean => name === 'options' && isPlugin(value.use) && 'outline' in value.use;
  const members = Object.entries(value).filter(([name]) => !isDerived(name));
  return Object.fromEntries(members.map(([name, member]) => [name, asWritten(member)]));
}

function isPlugin(value: unknown): value is { readonly name: string } {
  return isPlain(value) && typeof value.name === 'string' && 'apply' in value;
}

/** @param before  as a history's entry has it, with its pipelines by name */
export function changedSettings(before: unknown, after: unknown): readonly SettingChange[] {
  const [old, now] = [new Map(settingsOf(asWritten(before))), new Map(settingsOf(asWritten(after)))];
  return [...new Set([...old.keys(), ...now.keys()])]
    .filter((setting) => old.get(setting) !== now.get(setting))
    .map((setting) => ({ setting, old: old.get(setting), new: now.get(setting) }));
}

function* settingsOf(value: unknown, path: readonly string[] = []): Iterable<readonly [string, string]> {
  const members = typeof value === 'object' && value !== null ? Object.entries(value) : null;
  // An empty section sets nothing, but `{}` further down may declare a topic.
  const isSetting = members === null ? value !== undefined : members.length === 0 && path.length > 1;
  if (isSetting) yield [path.join('.'), JSON.stringify(value)];
  for (const [name, member] of members ?? []) yield* settingsOf(member, [...path, name]);
}
