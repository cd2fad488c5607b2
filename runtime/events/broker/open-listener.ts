/**
 * Opens a broker's Kafka listener on its owner's thread. Most threads have no listener, and don't load its code.
 */

import type { MessagePort } from 'node:worker_threads';
import type { LinkOptions } from '../../kit/bus/message-bus.ts';
import { openPortLink } from '../../kit/bus/port-link.ts';
import { describeError } from '../../kit/logger.ts';
import type { KafkaService, KafkaServiceOptions } from './kafka-service.ts';

/** For both ends of the link to the controller: its clients bound what may queue up there. */
export const LISTENER_LINK: Partial<LinkOptions> = { queueBytesMax: Number.POSITIVE_INFINITY };

/** Never rejects. @param messages  the link to the controller. @returns null: it cannot be opened, and the log says why */
export async function openListener(
  messages: MessagePort,
  options: Omit<KafkaServiceOptions, 'link'>,
): Promise<KafkaService | null> {
  const link = openPortLink(messages, LISTENER_LINK);
  try {
    const { KafkaService } = await import('./kafka-service.ts');
    return new KafkaService({ link, ...options });
  } catch (error) {
    options.log('error', `the port for Kafka clients cannot be opened: ${describeError(error)}`);
    // The controller asks again.
    link.close();
    return null;
  }
}
