/**
 * What becomes of an event or a task that was unfinished in several crashes of the process (E87, E194).
 *
 *     crashes    stage        an event                         a task
 *     0 to 2     usual
 *     3, 4       narrowed     one at a time in its pipeline    starts in a group of 64, then of 8
 *     5, 6       isolated     runs without any other work that the last process has left over
 *     7          given up     `onPoison` decides               fails
 *
 * A kill looks like a crash. So the early stages cost little, and it takes two crashes in isolation to give anything up.
 */

/** The recorded crashes at which each stage begins. That is one less than in the table, because nothing records a first start. */
export const CRASH_STAGES = { narrowed: 2, isolated: 4, givenUp: 6 } as const;

export const CRASHES_ALONE = CRASH_STAGES.givenUp - CRASH_STAGES.isolated;
