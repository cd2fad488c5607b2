/** `query --into`: copies topics and tables to a new SQLite file. The file appears only once it is complete. */

import { closeSync, existsSync, openSync, renameSync, rmSync, writeSync } from 'node:fs';
import { resolve } from 'node:path';
import { messageOf } from '../../../core/kit/errors.ts';
import { UsageError } from '../base/asking.ts';
import { Copies } from './copies.ts';
import { isDeclared, type NamedSource } from './names.ts';
import { openRows } from './rows.ts';
import type { App } from './select.ts';
import { TableFile } from './table-file.ts';
import { checkTimesApply } from './times.ts';

const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;

/** @returns how many rows each name has */
export async function copyInto(file: string, wanted: readonly string[], { client, names, times }: App) {
  const sources = [...new Set(wanted.map((name) => names.find(name)))];
  if (existsSync(file)) throw new UsageError(`${file} exists already: delete it, or choose another name`);
  checkTimesApply(times, sources);
  const declared = sources.filter(isDeclared);
  const opened = [];
  for (const source of sources)
    if (!isDeclared(source)) opened.push({ source, pages: await openRows(client, source, times) });

  const unfinished = `${resolve(file)}.${process.pid}.part`;
  const onSignal = (signal: NodeJS.Signals): void => {
    rmSync(unfinished, { force: true });
    writeSync(process.stderr.fd, `\nthreadkeeper: interrupted, so ${file} was not written\n`);
    process.kill(process.pid, signal);
  };
  for (const signal of SIGNALS) process.once(signal, onSignal);
  try {
    create(unfinished, file);
    const copies = new Copies(unfinished);
    const counts = new Map<NamedSource, number>(
      declared.length === 0 ? [] : await new TableFile(client, copies.database).copy(declared),
    );
    for (const { source, pages } of opened) {
      copies.create(source);
      counts.set(source, (await copies.fill(source, pages)).rows);
    }
    copies.database.close();
    renameSync(unfinished, file);
    return sources.map((source) => [source.sqlName, counts.get(source)]);
  } finally {
    rmSync(unfinished, { force: true });
    for (const signal of SIGNALS) process.off(signal, onSignal);
  }
}

/** Like the data directory, the copy is only for its owner. */
function create(path: string, shown: string): void {
  try {
    closeSync(openSync(path, 'wx', 0o600));
  } catch (cause) {
    throw new Error(`query cannot write ${shown}: ${messageOf(cause)}`, { cause });
  }
}
