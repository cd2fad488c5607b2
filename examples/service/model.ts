/** The typed values that all parts share. */

import { defineTopic, defineZnode } from 'threadkeeper/plugin';
import { z } from 'zod';

export const Settings = z.object({
  /** Read by a route. */
  isOpen: z.boolean(),
  /** Read by the handler: how many documents each user may upload. */
  quota: z.number().int().min(0),
  /** Read by the job. */
  rounds: z.number().int().min(1).max(10_000_000),
});
export const DEFAULTS = { isOpen: true, quota: 100, rounds: 100_000 };
export const settings = defineZnode('/notary/settings', Settings, { default: DEFAULTS });

export const Document = z.object({ id: z.string(), text: z.string() });
export const uploads = defineTopic('uploads', Document, { reply: z.object({ isAccepted: z.boolean() }) });
export const accepted = defineTopic('accepted', Document);
