/** The step `dedupe`. A value's identity is its key, and what `by` returns. */

import { fields, number, partitionCheck, warnOnce } from 'threadkeeper/plugin';
import { asKey } from '../../../core/events/envelope/parts.ts';
import { StateDefinition } from '../../../core/hooks/state-definition.ts';
import type { Item } from '../item.ts';
import { DEDUPE_EFFECTS, DEDUPE_MOVES, Duplicates, identityOfEntry } from '../matching/duplicates.ts';
import { NAME_OPTION, SPAN, type StepKind, type StepNode, userFunction, validated } from '../step.ts';
import { checkStorable } from '../stored.ts';
import { digestOf, Twins } from './twins.ts';

/** It goes before the key in each stored identity. */
const KEY_LEAD = '/';

const OPTIONS = fields({ ...NAME_OPTION, withinMs: number({ ...SPAN, otherwise: 3_600_000 }) });

export const dedupe = {
  keepsType: true,
  entries: { keyOfEntry: (name) => identityOfEntry(name)?.[0]?.slice(KEY_LEAD.length) ?? null, moves: DEDUPE_MOVES },
  plan({ by, ...options }: { readonly by?: unknown } = {}) {
    const { name, withinMs } = validated(OPTIONS, options);
    const identityOf = by === undefined ? null : userFunction(by, 'by');
    return {
      name,
      hasState: true,
      past: { reachMs: withinMs },
      comparesIds: identityOf === null,
      create({ context, parents }) {
        const { log } = context;
        const twins = identityOf === null ? Twins.after(parents, context) : null;
        const definition = new StateDefinition({ options: { withinMs }, effects: DEDUPE_EFFECTS, log });
        const duplicates = new Duplicates({ withinMs, keysMax: Infinity }, log);
        const checkPartition = partitionCheck(log, 'key and identity', 'duplicates pass');
        const warnAbsent = warnOnce(log);
        const isNew = (item: Item, node: StepNode): boolean => {
          const own = identityOf === null ? [item.origin.source, item.id] : identityOf(item.value, item);
          checkStorable(own ?? null, 'by');
          if (asKey(own) === null) {
            warnAbsent(`by has returned nothing for event ${item.id}: such values pass without a check for duplicates`);
            return true;
          }
          const identity = identityIn(item, own);
          checkPartition(identity, node.partition);
          definition.record(node.state);
          const digest = twins === null ? undefined : digestOf(item);
          if (!duplicates.add(identity, item.timeMs, node, digest)) return false;
          const isKnown = (id: string) =>
            duplicates.has(identityIn(item, [item.origin.source, id]), item.timeMs, node, digest);
          return digest === undefined || !twins?.hasOne(item.id, isKnown);
        };
        return {
          push(item, node) {
            if (isNew(item, node)) node.next(item);
          },
          // A deletion has an id too, but no value for `by`.
          drop(drop, node) {
            if (identityOf !== null || isNew(drop.item, node)) node.drop(drop);
          },
        };
      },
    };
  },
} satisfies StepKind;

function identityIn({ key }: Item, own: unknown): string {
  return JSON.stringify([KEY_LEAD + key, own]);
}
