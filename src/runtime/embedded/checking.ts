/** Where the checker of schemas comes from when something is first checked: a program that checks nothing starts without it. */
import { createRequire } from 'node:module';
import { provideChecking } from '../../core/protocol/schema.ts';

type Library = ReturnType<Parameters<typeof provideChecking>[0]>;

export const schemaLibrary = (): Library => createRequire(import.meta.url)('typebox/schema') as Library;
provideChecking(schemaLibrary);
