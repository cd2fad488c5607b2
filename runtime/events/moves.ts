/** The entry to the move of a topic from the event log to Apache Kafka. */

export { type KafkaAddress, parseKafkaAddress } from './move/kafka-address.ts';
export { loadKafkaClient } from './move/kafka-topic.ts';
export {
  type FinishedMove,
  type MoveContext,
  type MoveRequest,
  moveByAddress,
  type Route,
  routeFromKafka,
  routeToKafka,
  withCause,
} from './move/move-by-address.ts';
export { HAS_MEMBERS } from './move/move-sides.ts';
export { checkNotGrown, type MoveProgress, type MoveReport, TopicCopy } from './move/move-topic.ts';
export { OpenMarks } from './move/open-marks.ts';
export { changeMoves, openingMoves, readMoves } from './move/stored-moves.ts';
