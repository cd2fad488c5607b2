/** The reads of the public API, with their responses in the auditor's terms. */

import type { WorkflowRun } from 'threadkeeper/workflow';
import type { Shop } from '../app/program.ts';
import type { Ending, Line, Result, Run } from '../auditor/history.ts';

export function fieldsOf(value: unknown): Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null ? (value as Record<string, unknown>) : {};
}

export async function all<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const found: Item[] = [];
  for await (const item of items) found.push(item);
  return found;
}

export async function readLines({ app, nameOf }: Shop, pipeline: string, key: string): Promise<readonly Line[]> {
  return (await app.stateOf<Line[]>(nameOf(pipeline), key)) ?? [];
}

function notesOf({ event, steps, early }: WorkflowRun): string[] {
  const earlier = [fieldsOf(event?.data).notes ?? []].flat().map(String);
  const events = [...steps.map(({ result }) => result), ...early.map((one) => one.event)].map(fieldsOf);
  return [...earlier, ...events.filter(({ type }) => type === 'note').map(({ id }) => String(id))];
}

function runOf(key: string, run: WorkflowRun<Result>): Run {
  const { event, phase, undoing, result, error, round } = run;
  const notes = notesOf(run);
  return {
    key,
    id: String(fieldsOf(event?.data).id),
    phase: String(phase),
    isUndoing: undoing !== undefined,
    result,
    error,
    round,
    ...(notes.length > 0 && { notes }),
  };
}

export async function getRun(shop: Shop, pipeline: string, key: string): Promise<Run | undefined> {
  const run = await shop.runs(pipeline).get(key);
  return run && runOf(key, run);
}

export async function listRuns(shop: Shop, pipeline: string, prefix = ''): Promise<Run[]> {
  return (await all(shop.runs(pipeline).list({ prefix }))).map(({ key, run }) => runOf(key, run));
}

export async function awaitEnding(shop: Shop, pipeline: string, key: string, timeoutMs: number): Promise<Ending> {
  try {
    return { type: 'done', result: await shop.runs(pipeline).result(key, { timeoutMs }) };
  } catch (error) {
    const { reason, message } = fieldsOf(error);
    if (reason === 'failed' || reason === 'cancelled' || reason === 'timeout') return { type: reason };
    if (/has no run/.test(String(message))) return { type: 'no-run' };
    throw error;
  }
}
