/** Sets up the notice of absent parts for one operator. */

import { AbsentParts } from '../../../core/events/notices/absent-parts.ts';
import { READ_PARTS } from '../../../core/events/notices/read-parts.ts';
import type { FollowNotices } from '../../../core/events/notices/remarks.ts';
import { condition } from '../../../core/hooks/condition.ts';
import { propertiesOf } from '../../../core/kit/properties.ts';

/** Undefined if its options name no parts. */
export function watchParts(builtIn: string, options: unknown, follow: FollowNotices): AbsentParts | undefined {
  const parts = READ_PARTS.get(builtIn)?.(propertiesOf(options)) ?? [];
  if (parts.length === 0) return undefined;
  const compiled = (all: readonly unknown[]) => all.flatMap((one) => condition().read(one, [], []) ?? []);
  return new AbsentParts(
    parts.map(({ part, before, after }) => ({ part, before: compiled(before), after: compiled(after) })),
    follow,
  );
}
