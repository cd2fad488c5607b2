/** How many events generators yield at once if their context has no `batchSize`. Those whose events may be large yield no more. */
export const BATCH_SIZE = 256;
