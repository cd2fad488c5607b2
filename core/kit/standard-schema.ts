/**
 * The Standard Schema interface, version 1. It lets a plugin pass a validator without making us depend on its library.
 *
 * Types only. Zod, Valibot, ArkType and others implement it; a plugin can also write the one function by hand.
 * Source: standardschema.dev, specification 1.0.
 */

export interface StandardSchema<Input = unknown, Output = Input> {
  readonly '~standard': {
    readonly version: 1;
    readonly vendor: string;
    readonly validate: (value: unknown) => StandardResult<Output> | Promise<StandardResult<Output>>;
    readonly types?: { readonly input: Input; readonly output: Output } | undefined;
  };
}

/** The result of a Standard Schema's validation: the output, or the problems. */
export type StandardResult<Output> =
  { readonly value: Output; readonly issues?: undefined } | { readonly issues: readonly StandardIssue[] };

/** One problem that a Standard Schema has found. */
export interface StandardIssue {
  readonly message: string;
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}
