/**
 * Makes one comparison right, or refuses it with the right form. SQLite compares text as text, and puts every number before every text.
 * So `time > datetime('now', '-1 hour')` would match the whole day, and `time > unixepoch()` every row.
 *
 * A column of times is never wrapped, so its index still serves.
 */

import { checkedInstant, INSTANT_FUNCTIONS, isBeginning, numberForTime } from './instants.ts';
import { isTime, type Kind } from './kinds.ts';
import { QueryError } from './query-error.ts';

export interface Operand {
  readonly kind: Kind;
  /** As it was written. */
  readonly text: string;
  /** The content of a string literal. */
  readonly literal?: string;
  wrap(before: string, after: string): void;
}

export interface Column {
  /** In lower case. */
  readonly name: string;
  readonly kind: Kind;
  /** Only of a result column with an alias. */
  readonly expression?: Operand;
}

export type Comparison = 'equality' | 'order' | 'between';

const NUMBERS: readonly Kind[] = ['number', 'largeInteger', 'boolean'];
const NO_JSON: readonly Kind[] = ['string', 'text', 'timeText', 'time', 'datetime', 'date', 'boolean'];

/** @param all  the first is compared with each of the others. @throws QueryError */
export function compare(all: readonly Operand[], comparison: Comparison): void {
  const operands = all.filter(({ kind }) => kind !== 'null');
  if (operands.length < 2) return;
  const has = (...kinds: readonly Kind[]) => operands.some(({ kind }) => kinds.includes(kind));
  const wrapEach = (kind: Kind, before: string, after: string): void => {
    for (const operand of operands) if (operand.kind === kind) operand.wrap(before, after);
  };

  const json = operands.find(({ kind }) => kind === 'json');
  if (json !== undefined && has(...NO_JSON))
    throw new QueryError(
      `${json.text} is JSON, so it equals no plain string or boolean. Write ${json.text}->>'$' for its bare value`,
    );
  if (has('time', 'datetime', 'date', 'timeText') && has(...NUMBERS)) throw numberForTime();

  const upperBound = comparison === 'between' ? all[2] : undefined;
  if (has('time', 'datetime')) compareInstants(operands, upperBound);
  else if (has('timeText') && !has('text')) compareFields(operands, upperBound);
  // A cast has an affinity, so SQLite also makes a number of digits on the other side.
  else if (has('digits') && has('number', 'any')) wrapEach('digits', 'cast(', ' as numeric)');
  else if (has('largeInteger') && has('any')) wrapEach('any', 'cast(', ' as numeric)');
  // A plus takes the affinity away, so SQLite makes text of a number that meets a key.
  else if (has('text') && comparison === 'equality') wrapEach('any', '+(', ')');
}

function compareInstants(operands: readonly Operand[], upperBound: Operand | undefined): void {
  for (const operand of operands) {
    if (operand.kind === 'time') continue;
    // A mistake shows even if no row reaches it.
    if (operand.literal !== undefined) checkedInstant(operand.literal);
    const excludesBeginning = operand === upperBound && operands[0]?.kind === 'time';
    operand.wrap(`${excludesBeginning ? INSTANT_FUNCTIONS.upperBound : INSTANT_FUNCTIONS.strict}(`, ')');
  }
}

/** A field of JSON may hold times, or anything else. */
function compareFields(operands: readonly Operand[], upperBound: Operand | undefined): void {
  for (const operand of operands)
    if (operand !== upperBound || !isBeginning(operand.literal ?? ''))
      operand.wrap(`${INSTANT_FUNCTIONS.lenient}(`, ')');
}

/** SQLite would compute with the year. @throws QueryError */
export function checkArithmetic({ kind, text }: Operand): void {
  if (!isTime(kind) && kind !== 'date') return;
  throw new QueryError(
    `${text} is a time, and no number. Write datetime(${text}, '-7 days') for another time, or unixepoch(${text}) for its seconds`,
  );
}

/** For `using` and `natural`. To bring a time into our form, we would have to change what its subquery gives. @throws QueryError */
export function compareByName(left: Column, right: Column): void {
  const [{ name }, kinds] = [left, [left.kind, right.kind]];
  if (left.kind !== right.kind && kinds.some(isTime))
    throw new QueryError(`${name} has times in different forms, so join with "on a.${name} = b.${name}"`);
  if (!kinds.includes('text')) return;
  for (const { kind, expression } of [left, right]) if (kind === 'any') expression?.wrap('+(', ')');
}
