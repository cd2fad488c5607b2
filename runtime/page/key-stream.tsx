/** What a key's tasks write, live. It continues after a lost connection, and keeps only the end of each output. */

import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { StreamItem } from '#core/events/key-streams/stream-reader.js';
import { type Params, stream } from './api.js';
import { whileShown } from './requests.js';
import { PhaseBadge } from './run-phases.js';
import { Problem } from './widgets.js';

const OUTPUTS_MAX = 10;
const CHARS_MAX = 20_000;

interface Piece {
  readonly piece?: { readonly items: readonly StreamItem[] };
  readonly failure?: { readonly message: string };
}

interface Output {
  /** `running`, or the data of its `end`. */
  status: string;
  parts: { readonly id: string; readonly text: string }[];
  isCut: boolean;
}

export function Stream({
  pipeline,
  name: key,
}: {
  readonly pipeline: string;
  readonly name: string;
}): JSX.Element | null {
  const [outputs, setOutputs] = useState<readonly (readonly [task: string, Output])[]>([]);
  const [problem, setProblem] = useState<string | null>(null);
  useEffect(() => {
    const ending = new AbortController();
    const byTask = new Map<string, Output>();
    void follow({ pipeline, key }, ending.signal, (chunks, failure) => {
      for (const chunk of chunks) apply(byTask, chunk);
      for (const output of byTask.values()) trim(output);
      setOutputs([...byTask]);
      setProblem(failure);
    });
    return () => ending.abort();
  }, [pipeline, key]);
  if (outputs.length === 0 && problem === null) return null;
  return (
    <section class="block" aria-label={`Stream in ${pipeline}`}>
      <h4>Stream</h4>
      <Problem text={problem} />
      {outputs.slice(0, OUTPUTS_MAX).map(([task, { status, parts, isCut }]) => (
        <div key={task} class="output">
          <p class="what">
            <b>{task}</b> <PhaseBadge phase={status} />
          </p>
          <section aria-label={`Output of ${task}`} tabIndex={0}>
            <pre>{(isCut ? '…' : '') + parts.map(({ text }) => text).join('')}</pre>
          </section>
        </div>
      ))}
      {outputs.length > OUTPUTS_MAX && <small>and {outputs.length - OUTPUTS_MAX} more</small>}
    </section>
  );
}

async function follow(
  params: Params,
  ending: AbortSignal,
  onChunks: (chunks: readonly StreamItem[], problem: string | null) => void,
): Promise<void> {
  let after: string | undefined;
  const read = async (signal: AbortSignal): Promise<void> => {
    for await (const { piece, failure } of stream<Piece>('runtime.stream', { ...params, after }, signal)) {
      after = piece?.items.at(-1)?.id ?? after;
      onChunks(piece?.items ?? [], failure?.message ?? null);
    }
  };
  await whileShown(ending, read, (problem) => onChunks([], problem));
}

function apply(outputs: Map<string, Output>, item: StreamItem): void {
  if (item.type === 'start') return;
  const { id, task, type, data } = item;
  if (task === null) return void outputs.clear();
  const known = outputs.get(task);
  // The next task of a name replaces the output of the last.
  const output: Output = known?.status === 'running' ? known : { status: 'running', parts: [], isCut: false };
  if (type === 'end') output.status = String(data);
  else if (type === 'data')
    output.parts.push({ id, text: typeof data === 'string' ? data : `${JSON.stringify(data)}\n` });
  else {
    output.parts.length = output.parts.findIndex((part) => part.id === data) + 1;
    output.isCut &&= data !== null;
  }
  if (output.parts.length > 0) outputs.set(task, output);
  for (const [name, { status }] of outputs)
    if (outputs.size > OUTPUTS_MAX && status !== 'running') outputs.delete(name);
}

function trim(output: Output): void {
  let chars = 0;
  const first = output.parts.findLastIndex(({ text }) => {
    chars += text.length || 1;
    return chars > CHARS_MAX;
  });
  if (first > 0) Object.assign(output, { parts: output.parts.slice(first), isCut: true });
}
