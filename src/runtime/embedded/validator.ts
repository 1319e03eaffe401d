/**
 * TypeBox's validator, as a module of ours that `schema-library.ts` can require from the bundle.
 */
export { Check, Compile, Errors } from 'typebox/schema';
