/** A job that logs in every style. It has a file of its own, so that a worker thread can load it. */

import { defineJob } from 'threadkeeper/workflow';

export default defineJob({
  name: 'mail',
  retry: { attempts: 2, delayMs: 1 },
  run(_event, { log, attempt }) {
    if (attempt === 1) throw new Error('busy');
    const error = Object.assign(new TypeError('no such box'), { code: 'EBOX', token: 'secret' });
    const { info } = { ...log };
    log.debug('connecting', { port: 25 });
    info({ to: 'ada', key: 'own' }, 'sent');
    log.warn('slow', { ms: 7, uncloneable: () => {} });
    log.error(error, 'bounced');
  },
});
