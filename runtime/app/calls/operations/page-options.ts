/** The options of `app.page`, which are checked before the page's code loads. */

import { checkOptionNames } from '../../../../core/kit/option-names.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';

/** The options of `app.page`. */
export interface AppPageOptions {
  /** The path of the route, as it appears in `request.url`, such as `/admin/jobs`. */
  readonly base: string;
  /**
   * Called for every request. Return true to allow everything that the page can do, or a response, such as a redirect to your login.
   * Anything else gives 403.
   */
  authorize(request: Request): boolean | Response | Promise<boolean | Response>;
}

/** @throws TypeError */
export function checkPageOptions(options: AppPageOptions): void {
  checkOptionNames('page', options, ['base', 'authorize']);
  const { base, authorize } = propertiesOf(options);
  if (typeof authorize !== 'function')
    throw new TypeError(
      'app.page needs authorize: (request) => boolean, because the page can read and change all your data',
    );
  if (typeof base !== 'string' || !/^\/(?!\/)[^?#]*$/.test(base))
    throw new TypeError(`app.page: expected the path of its route as base, such as /admin/jobs, found ${String(base)}`);
}
