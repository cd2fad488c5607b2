/**
 * The topic could not take some events of a publish for the moment (a full disk, an owner that failed). They will never be visible; all
 * others are in the topic. Publish the events in `refused` again: none will be there twice.
 */

import type { CloudEvent } from '../../../core/events/envelope/envelope.ts';
import { OwnerError } from './owner-errors.ts';

/** A topic has refused events that were published to it. `refused` lists them. */
export class PublishRefusedError extends OwnerError {
  /** The events that were not published, in their original order. */
  readonly refused: readonly CloudEvent[];

  constructor(cause: OwnerError, refused: readonly CloudEvent[]) {
    super(cause.code, cause.message);
    this.name = 'PublishRefusedError';
    this.cause = cause;
    this.refused = refused;
  }

  /** @internal Like `UnavailableError`. Handlers keep running on a full disk, so those that publish would use up their attempts. */
  get unavailable(): boolean {
    return this.code === 'DISK_FULL' || this.code === 'IDS_FULL';
  }
}

/**
 * Publishes in slices, one after another, up to the first that fails. A refusal names the events of later slices too.
 * @throws what `publish` throws
 */
export async function publishInSlices(
  events: readonly CloudEvent[],
  sliceMax: number,
  publish: (slice: readonly CloudEvent[]) => Promise<void>,
): Promise<void> {
  for (let at = 0; at < events.length; at += sliceMax) {
    try {
      await publish(events.length <= sliceMax ? events : events.slice(at, at + sliceMax));
    } catch (error) {
      const following = events.slice(at + sliceMax);
      if (following.length === 0 || !(error instanceof PublishRefusedError)) throw error;
      throw new PublishRefusedError(error, [...error.refused, ...following]);
    }
  }
}
