/** Sends a definition's kept values to the topic `<name>.handler` too, on any thread. keep-topics.ts says when. */

import type { Operator, OperatorOutput } from '../../../core/hooks/operator.ts';

export function copyingKept(operator: Operator, topic: string, isRead: () => boolean): Operator {
  const copied = (outputs: Iterable<OperatorOutput>) =>
    isRead() ? Array.from(outputs, (one) => copyFor(topic, one)) : outputs;
  return {
    ...operator,
    apply: (event, scope) => copied(operator.apply(event, scope)),
    tick: (scope) => copied(operator.tick?.(scope) ?? []),
  };
}

function copyFor(topic: string, output: OperatorOutput): OperatorOutput {
  if (output.kept?.table !== '') return output;
  const { streamresume: _, ...event } = output.kept.toEvent();
  return { ...output, topic, event: event as OperatorOutput['event'] };
}
