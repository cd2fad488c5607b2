/** A definition that keeps the id of the span that is active in its call, and throws on the key `bad`. */

import { trace } from '@opentelemetry/api';
import { definePipeline } from '../../../plugins/streams/index.ts';

export default definePipeline('spans', (from) =>
  from('in')
    .mapAsync(async () => {
      await new Promise((resolve) => setImmediate(resolve));
      return trace.getActiveSpan()?.spanContext().spanId ?? null;
    })
    .tap((_, { key }) => {
      if (key === 'bad') throw new RangeError('no good');
    })
    .keep(),
);
