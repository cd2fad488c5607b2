/** A key's dead letters. Its report has only those among a pipeline's newest, because it is fetched each second. This finds the others. */

import type { PipelineCard } from '#runtime/app/api/page-server/dashboard.js';
import type { KeyPart } from '#runtime/app/api/requests/key-requests.js';
import type { LettersPiece, ShownLetter } from '#runtime/app/api/requests/letter-requests.js';
import { stream } from './api.js';
import { useLoaded } from './requests.js';

const LETTERS_MAX = 20;
const EVERY_MS = 2000;

/** @returns the parts with all their letters. `isWhole` is false until those have arrived */
export function useAllLetters(key: string, parts: readonly KeyPart[], cards: readonly PipelineCard[]) {
  const long = cards.filter(({ name, letters }) =>
    parts.some((one) => one.pipeline === name && one.searchedLetters < letters),
  );
  const names = long.map(({ name }) => name);
  const load = async (signal: AbortSignal) => {
    const found = new Map<string, readonly ShownLetter[]>();
    for (const pipeline of names) {
      const letters: ShownLetter[] = [];
      for await (const piece of stream<LettersPiece>(
        'letters.list',
        { pipeline, filter: { key }, limit: LETTERS_MAX },
        signal,
      ))
        if (piece.type === 'letter') letters.push(piece);
      found.set(pipeline, letters);
    }
    return found;
  };
  // A search reads all open letters, so a long one is repeated less often.
  const everyMs = long.length === 0 ? 0 : long.reduce((ms, { letters }) => ms + letters, EVERY_MS);
  const { answer, problem, isLoading, again } = useLoaded(JSON.stringify(names), load, everyMs);
  const withOlder = (part: KeyPart): KeyPart => {
    const older = answer?.get(part.pipeline)?.filter(({ id }) => !part.letters.some((one) => one.id === id)) ?? [];
    return { ...part, letters: [...older, ...part.letters] };
  };
  return {
    parts: parts.map(withOlder),
    isWhole: long.length === 0 || (!isLoading && problem === null),
    problem,
    again,
  };
}
