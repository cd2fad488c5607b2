/** Deliveries as an observable. Apart, because loading RxJS takes longer than opening a topic. */

import type { Observable } from 'rxjs';
import type { Delivery } from '../../../../core/events/contracts.ts';
import { from } from '../../../kit/rxjs.ts';

export function observeDeliveries(deliveries: AsyncIterable<Delivery>): Observable<Delivery> {
  return from(deliveries);
}
