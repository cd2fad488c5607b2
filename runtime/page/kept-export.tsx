/** Downloads a kept table as CSV. The file is saved only once all its pages have arrived. */

import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { KeyEntry, StatePage } from '#core/events/state/state-pages.js';
import { ask, wordsOf } from './api.js';
import { fieldsOfValues } from './kept-values.js';
import { countText, Problem } from './widgets.js';

const PAGE_KEYS = 1000;
const PAGE_TIMEOUT_MS = 60_000;
/** Values with more fields are maps, and go into one column as JSON. */
const COLUMNS_MAX = 500;
const NUMBER = /^ *[+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?$/i;

interface Selection {
  readonly table: string;
  readonly prefix: string;
}

export function CsvExport({ table, prefix }: Selection): JSX.Element {
  /** Set while it runs. */
  const [wanted, setWanted] = useState<Selection | null>(null);
  const [keys, setKeys] = useState(0);
  const [problem, setProblem] = useState<string | null>(null);
  useEffect(() => {
    if (wanted === null) return;
    const ending = new AbortController();
    const { signal } = ending;
    setKeys(0);
    setProblem(null);
    readAll(wanted, signal, setKeys)
      .then((entries) => save(`${wanted.table.replace('/', '-')}.csv`, linesOf(entries)))
      .catch(
        (error: unknown) => signal.aborted || setProblem(`The export failed, so no file was saved: ${wordsOf(error)}`),
      )
      .then(() => signal.aborted || setWanted(null));
    return () => ending.abort();
  }, [wanted]);
  return (
    <>
      {wanted !== null && <small role="status">Reading… {countText(keys, 'key')}</small>}
      <button type="button" class="small" onClick={() => setWanted(wanted === null ? { table, prefix } : null)}>
        {wanted === null ? 'Download CSV' : 'Cancel the download'}
      </button>
      <Problem text={problem} />
    </>
  );
}

async function readAll({ table, prefix }: Selection, ending: AbortSignal, onKeys: (count: number) => void) {
  const entries: KeyEntry[] = [];
  let after: string | null = null;
  do {
    const signal = AbortSignal.any([ending, AbortSignal.timeout(PAGE_TIMEOUT_MS)]);
    const page: StatePage = await ask('keys.states', { pipeline: table, prefix, after, limit: PAGE_KEYS }, signal);
    onKeys(entries.push(...page.entries));
    after = page.next;
  } while (after !== null);
  return entries;
}

function linesOf(entries: readonly KeyEntry[]): readonly string[] {
  const namesIn = (rows: readonly ReadonlyMap<string, unknown>[]) => [
    ...new Set(rows.flatMap((one) => [...one.keys()])),
  ];
  const wide = fieldsOfValues(entries.map(({ key, state }) => ({ key, value: state })));
  const rows = namesIn(wide).length > COLUMNS_MAX ? entries.map(({ state }) => new Map([['value', state]])) : wide;
  const names = namesIn(rows);
  const marks = entries.some(({ partial }) => partial) ? ['partial'] : [];
  // A value's field makes way for a column of the table's own.
  const freeName = (name: string): string => (names.includes(name) ? freeName(`value.${name}`) : name);
  return [
    csvLine(['key', ...names.map((name) => (['key', ...marks].includes(name) ? freeName(name) : name)), ...marks]),
    ...entries.map(({ key, partial }, at) =>
      csvLine([key, ...names.map((name) => rows[at]?.get(name)), ...marks.map(() => partial)]),
    ),
  ];
}

/** By the rules of `threadkeeper query --csv`, whose code a browser cannot load. */
function csvLine(cells: readonly unknown[]): string {
  const texts = cells.map((cell) => {
    if (cell === undefined || cell === null) return '';
    // A spreadsheet would run such a text as a formula.
    const isFormula = typeof cell === 'string' && /^(?:\s*[=+@-]|[\t\r])/.test(cell) && !NUMBER.test(cell);
    const text = typeof cell === 'string' ? (isFormula ? "'" : '') + cell : JSON.stringify(cell);
    return /^$|[",;\t\r\n]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text;
  });
  return `${texts.join(',')}\n`;
}

function save(name: string, lines: readonly string[]): void {
  // Without the byte order mark, Excel does not read the file as UTF-8.
  const href = URL.createObjectURL(new Blob(['\ufeff', ...lines], { type: 'text/csv' }));
  Object.assign(document.createElement('a'), { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}
