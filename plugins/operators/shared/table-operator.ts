/** An operator that has only options. plugins/streams/rc/tables.ts translates them into the step of the same name. */

import { defineOperator, type Plugin, type StandardSchema } from 'threadkeeper/plugin';

export function defineTableOperator<Options>(definition: {
  readonly name: string;
  readonly options: StandardSchema<unknown, Options>;
}): Plugin {
  return defineOperator({
    ...definition,
    create() {
      throw new TypeError(`${definition.name} runs only in a pipeline. To test it, use testTopology`);
    },
  });
}
