/** The requests of `threadkeeper events losses`. Both read the whole topic. */

import { number, text } from '../../../../core/kit/fields.ts';
import { acceptLosses, findLosses } from '../../../events/topics.ts';
import { type AdminRequestGroup, answered } from '../../../kit/admin/admin-requests.ts';
import type { Runtime } from '../../assembly/runtime.ts';

const params = { topic: text(), limit: number({ min: 0, max: 10_000, whole: true, otherwise: 100 }) };

export const LOSS_REQUESTS = {
  'events.losses': answered('read', params, async ({ topic, limit }, { host, signal }) => {
    host.pipelines.checkStored(topic);
    return await findLosses(await (await host.eventLog()).openTopic(topic), { namesMax: limit, signal });
  }),
  'events.acceptLosses': answered('change', params, async ({ topic, limit }, { host, signal }) => {
    host.pipelines.checkStored(topic);
    const log = await host.eventLog();
    const opened = await log.openTopic(topic);
    const report = await findLosses(opened, { namesMax: limit, signal });
    await acceptLosses(opened, report);
    for (const { message } of report.losses) log.groupServices.seams.log.warn(`an operator has accepted: ${message}`);
    return report;
  }),
} satisfies AdminRequestGroup<Runtime>;
