/** Kafka's error codes that our brokers answer, under the names of Apache Kafka's `Errors` in camel case. */

export const KafkaErrorCode = {
  unknownServerError: -1,
  none: 0,
  offsetOutOfRange: 1,
  corruptMessage: 2,
  unknownTopicOrPartition: 3,
  leaderNotAvailable: 5,
  notLeaderOrFollower: 6,
  requestTimedOut: 7,
  messageTooLarge: 10,
  offsetMetadataTooLarge: 12,
  coordinatorNotAvailable: 15,
  invalidTopic: 17,
  notEnoughReplicas: 19,
  invalidRequiredAcks: 21,
  illegalGeneration: 22,
  inconsistentGroupProtocol: 23,
  invalidGroupId: 24,
  unknownMemberId: 25,
  invalidSessionTimeout: 26,
  rebalanceInProgress: 27,
  invalidTimestamp: 32,
  unsupportedSaslMechanism: 33,
  illegalSaslState: 34,
  unsupportedVersion: 35,
  topicAlreadyExists: 36,
  invalidPartitions: 37,
  invalidReplicationFactor: 38,
  invalidReplicaAssignment: 39,
  invalidConfig: 40,
  invalidRequest: 42,
  policyViolation: 44,
  outOfOrderSequenceNumber: 45,
  invalidProducerEpoch: 47,
  invalidTxnState: 48,
  invalidProducerIdMapping: 49,
  invalidTransactionTimeout: 50,
  concurrentTransactions: 51,
  securityDisabled: 54,
  kafkaStorageError: 56,
  saslAuthenticationFailed: 58,
  nonEmptyGroup: 68,
  groupIdNotFound: 69,
  fencedLeaderEpoch: 74,
  unknownLeaderEpoch: 75,
  memberIdRequired: 79,
  groupMaxSizeReached: 81,
  fencedInstanceId: 82,
  groupSubscribedToTopic: 86,
  invalidRecord: 87,
  unstableOffsetCommit: 88,
  producerFenced: 90,
  unknownTopicId: 100,
  transactionalIdNotFound: 105,
  fencedMemberEpoch: 110,
  unreleasedInstanceId: 111,
  unsupportedAssignor: 112,
  staleMemberEpoch: 113,
  unsupportedEndpointType: 115,
  transactionAbortable: 120,
  invalidRegularExpression: 128,
  rebootstrapRequired: 129,
} as const;

const NAMES = new Map<number, string>(Object.entries(KafkaErrorCode).map(([name, code]) => [code, name]));

/**
 * Why a request, or part of it, was rejected. The response carries the code, and the message if it has a field for one.
 */
export class KafkaError extends Error {
  readonly errorCode: number;

  constructor(errorCode: number, message = NAMES.get(errorCode) ?? `error ${errorCode}`) {
    super(message);
    this.name = 'KafkaError';
    this.errorCode = errorCode;
  }
}

/** For answers that carry only a code. @throws any error except a KafkaError */
export function errorCodeOf(act: () => unknown): number {
  try {
    act();
    return KafkaErrorCode.none;
  } catch (error) {
    if (error instanceof KafkaError) return error.errorCode;
    throw error;
  }
}
