/** The entry for a thread that gets the log's batches as bytes, and needs nothing else of the event log. */

export { hasAllOffsets, readEvents } from './topics/batches.ts';
