/** The data formats that operators and steps ask for. runtime/compat/events/data-format.ts describes each. */

/** Of panes, and of a change log with several partitions. */
export const STREAMS_FORMAT = 15;
/** Of a definition whose waiting values are stored in groups. */
export const GROUPS_FORMAT = 17;
