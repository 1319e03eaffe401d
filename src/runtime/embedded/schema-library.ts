/**
 * Registers a lazy loader for the schema validation library, so that a program that validates
 * nothing never loads it.
 */
import { createRequire } from 'node:module';
import { extname } from 'node:path';
import { provideValidatorLibrary } from '../../core/protocol/schemas/schema.ts';

type Library = ReturnType<Parameters<typeof provideValidatorLibrary>[0]>;

let library: Library | undefined;
export const schemaLibrary = (): Library =>
  (library ??= createRequire(import.meta.url)(
    `./validator${extname(import.meta.filename)}`,
  ) as Library);
provideValidatorLibrary(schemaLibrary);
