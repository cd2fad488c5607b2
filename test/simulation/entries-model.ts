/** What each event of the path's simulation does to its key's entries and labels. So both follow from the ids that the key has seen. */

import type { Entry, EntrySettings, KeyAccess, Labels } from '../../core/hooks/index.ts';

export function changeBy(id: string): { readonly entries: EntrySettings; readonly labels?: Labels } {
  const number = Number(id.replace(/\D/g, ''));
  const value = number % 41 === 5 ? id.padEnd(300_000) : id;
  const entries = number % 9 === 8 ? null : { [`e${(3 * number + 1) % 7}`]: null, [`e${number % 7}`]: value };
  if (number % 5 === 0) return { entries };
  return { entries, labels: { group: `g${number % 3}`, ...(number % 4 === 0 && { problem: id }) } };
}

export function modelOf(seen: readonly string[]): { readonly entries: Entry[]; readonly labels: Labels } {
  let values: Record<string, unknown> = {};
  let labels: Labels = {};
  for (const change of seen.map(changeBy)) {
    values = change.entries === null ? {} : { ...values, ...change.entries };
    labels = change.labels ?? labels;
  }
  const names = Object.keys(values).filter((name) => values[name] !== null);
  return { entries: names.sort().map((name) => ({ name, value: values[name] })), labels };
}

export async function matchesModel(handling: object, seen: readonly string[]): Promise<boolean> {
  const { entries, labels } = handling as KeyAccess;
  return JSON.stringify({ entries: await entries.list(), labels }) === JSON.stringify(modelOf(seen));
}
