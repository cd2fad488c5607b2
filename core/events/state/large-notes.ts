/**
 * Splits a note that one record cannot hold. Writers and readers of notes see only the whole text.
 *
 *     <name>                      U+0001 <side> <count>      the head
 *     +<side>.<number>/<name>     a piece of the text
 *
 * A new text takes the side, 0 or 1, that the old one does not use. Its pieces are written before its head, and the old ones are removed
 * after that. So a process that has read only a part of a transaction still finds a whole text.
 */

import { keyInNoteName, NEVER, type NoteChange } from './record-format.ts';

/** At three bytes for a character, a piece stays below Kafka's usual limit of 1 MB. */
const PIECE_CHARS = 256 * 1024;
const HEAD = '\u0001';
const NO_PIECES: readonly string[] = [];

/** Only notes that are named by a key are split, so that an erase finds their pieces. */
export function isLarge({ name, text }: NoteChange): boolean {
  return text !== null && (text.length > PIECE_CHARS || text.startsWith(HEAD)) && keyInNoteName(name) !== null;
}

/** Empty unless the stored note is a head. */
export function pieceNamesOf({ name, text }: Pick<NoteChange, 'name' | 'text'>): readonly string[] {
  if (text === null || !text.startsWith(HEAD)) return NO_PIECES;
  return Array.from({ length: Number(text.slice(2)) }, (_, number) => `+${text[1]}.${number}/${name}`);
}

/** Adds the records that replace a stored note, in order. */
export function addNoteRecords<Change extends NoteChange>(
  note: Change,
  stored: NoteChange | null,
  records: { push(...records: NoInfer<Change>[]): void },
): void {
  const { partition } = stored ?? note;
  if (partition !== note.partition) records.push({ ...note, partition, text: null });
  if (isLarge(note)) {
    const pieces = split(note.text ?? '');
    const head = { ...note, text: `${HEAD}${stored?.text?.startsWith(`${HEAD}0`) ? 1 : 0}${pieces.length}` };
    records.push(
      ...pieceNamesOf(head).map((name, at) => ({ ...note, name, text: pieces[at], expiresMs: NEVER })),
      head,
    );
  } else records.push(note);
  if (stored !== null) for (const name of pieceNamesOf(stored)) records.push({ ...note, partition, name, text: null });
}

function split(text: string): string[] {
  const pieces: string[] = [];
  for (let at = 0, end = 0; at < text.length; at = end) {
    // UTF-8 cannot hold half of a surrogate pair.
    end = at + PIECE_CHARS - Number((text.codePointAt(at + PIECE_CHARS - 1) ?? 0) > 0xffff);
    pieces.push(text.slice(at, end));
  }
  return pieces;
}
