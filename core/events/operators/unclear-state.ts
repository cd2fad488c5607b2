/** An operator cannot tell what its stored state means. No event is at fault, so the partition waits for a deploy or a reprocess. */
export class UnclearStateError extends Error {}
