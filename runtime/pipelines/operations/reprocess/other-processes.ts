/** What a reprocess asks of the other processes that share its pipelines. They get these requests, so only add members. */

export interface StopRequest {
  readonly pipeline: string;
  readonly storedName: string;
  /** With `FIRST_ROUND`, it only asks whether they can take part. */
  readonly round: string;
}

export interface OtherProcesses {
  /** They learn of the reprocess from its znode. @returns what keeps them from having stopped; empty once all have */
  stopOthers(request: StopRequest): Promise<string>;
  /** @throws RangeError if one that runs the pipeline would ignore the feature */
  requireOfOthers(pipeline: string, feature: string): Promise<void>;
  /** Whether none of those that respond has a running call of the paused pipeline. */
  areOthersAtRest(pipeline: string): Promise<boolean>;
}

export const NO_OTHERS: OtherProcesses = {
  stopOthers: async () => '',
  requireOfOthers: async () => {},
  areOthersAtRest: async () => true,
};
