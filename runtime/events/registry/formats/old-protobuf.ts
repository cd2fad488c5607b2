/** Among nested messages, data format 4 counted the entry type of a map only where the registered text spelled it out. */

import type protobuf from 'protobufjs';
import { withNested } from './protobuf-compatibility.ts';
import { isImplied, mapOf, nestedIn } from './protobuf-maps.ts';
import { ENTRY_NOTE } from './protobuf-text.ts';

/** @returns how it found a nested message by its index, or null if the standard finds the same ones */
export function oldNestingOf(text: string, messages: readonly protobuf.Type[]) {
  const isLeftOut = text.includes(ENTRY_NOTE) ? (type: protobuf.Type) => mapOf(type) !== undefined : isImplied;
  const oldAt = (parent: protobuf.Type, index: number) => nestedIn(parent).filter((one) => !isLeftOut(one))[index];
  const hasMoved = (parent: protobuf.Type): boolean =>
    nestedIn(parent).some((one, index) => mapOf(one) === undefined && oldAt(parent, index) !== one);
  return messages.flatMap(withNested).some(hasMoved) ? oldAt : null;
}
