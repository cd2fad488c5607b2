/** The ensemble's state as an observable. A separate file, because loading RxJS takes longer than starting a replica. */

import type { Observable } from 'rxjs';
import { BehaviorSubject } from '../kit/rxjs.ts';
import type { Ensemble, EnsembleState } from './ensemble.ts';

export function observeEnsemble(ensemble: Pick<Ensemble, 'state' | 'onChange'>): {
  state$: Observable<EnsembleState>;
  end: () => void;
} {
  const states = new BehaviorSubject(ensemble.state);
  const stop = ensemble.onChange((state) => states.next(state));
  return {
    state$: states.asObservable(),
    end: () => {
      stop();
      states.complete();
    },
  };
}

export { ExternalTopics } from './observers/external-topics.ts';
export { LogObservers } from './observers/log-observers.ts';
export { typedEvents } from './observers/typed-events.ts';
