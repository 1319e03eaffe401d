import { describe } from 'vitest';
import { contextUserTests } from './context-users.ts';
import { fileContents } from './erasure.ts';
import { embeddedPlace } from './places.ts';

// `ctx.transaction` needs a database, so only the cluster's test has its row.
describe('the methods of ctx in an embedded fleet', { timeout: 120_000 }, () => {
  contextUserTests(async () => {
    const place = embeddedPlace();
    return { ...place, contents: () => fileContents(place.home) };
  });
});
