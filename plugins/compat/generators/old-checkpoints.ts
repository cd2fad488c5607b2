/** The checkpoints of built-in generators, as earlier releases have stored them. */

/** `file-tail` wrote `{ "<device>:<inode>:<time of birth>": position }`, and ignored backups. Null for any other checkpoint. */
export function oldTailCheckpointIn(checkpoint: object) {
  const places = new Map<string, { position: number; prints: null }>();
  for (const [identity, position] of Object.entries(checkpoint))
    if (typeof position === 'number') places.set(identity.split(':', 2).join(':'), { position, prints: null });
  return places.size === 0 ? null : { places, knowsBackups: false };
}

/** A receipt of `outbox` covered only the three columns that it knew. */
export function oldContentOf(row: Readonly<Record<string, unknown>>): readonly unknown[] {
  return [row.type, row.partitionkey, row.data];
}
