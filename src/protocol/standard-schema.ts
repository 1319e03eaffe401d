/** Schemas of Zod, Valibot, ArkType and other libraries that implement Standard Schema (https://standardschema.dev). */

/** The part of the Standard Schema interface, version 1, that carries a schema's types. */
export interface StandardSchema<I = unknown, O = I> {
  readonly '~standard': {
    readonly version: 1;
    readonly vendor: string;
    readonly validate: (value: unknown) => unknown;
    readonly types?: { readonly input: I; readonly output: O } | undefined;
  };
}
