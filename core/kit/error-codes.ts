/**
 * The closed list of the codes that choose a path in our code: ask for one with `hasCode`. The repository's test refuses any other,
 * except those of Node.js, ZooKeeper and Kafka.
 */

/** These are in an error's `code`, where users see them. */
export const PUBLIC_CODES =
  `CLOSED CONFIG CONFIG_CONFLICT CONNECTION_LOST CONTROL_DOWN DISK_FULL IDS_FULL NOT_RUNNING OTHER_DATA PLUGIN
  QUERY_REFUSED REFUSED RUNTIME_CLOSED TABLE_STOPPED TOO_MANY_PUBLISHES UNKNOWN_OUTCOME UNKNOWN_PIPELINE UNKNOWN_REQUEST UNREACHABLE USAGE`.split(
    /\s+/,
  );

/** These are under a symbol. A failure stores its error's `code`, and they must never become part of stored data. */
export const INTERNAL_CODES = [
  'UNKNOWN_TOPIC', // It was never created, cannot have that name, is being deleted, or has moved away.
  'NO_RUNS', // The pipeline's handler is neither a job nor a workflow.
  'NOT_TEXT', // The bytes are in another encoding.
] as const;

export type InternalCode = (typeof INTERNAL_CODES)[number];
