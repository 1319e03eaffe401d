import { describe } from 'vitest';
import { ledgerOf } from '../../../surfaces/http/inbox-fixture.ts';
import { embeddedPlace } from '../places.ts';
import { routingCases } from './routing-cases.ts';

describe("an embedded fleet's mesh", { timeout: 180_000 }, () => {
  routingCases(() => {
    const place = embeddedPlace();
    const open = async (definition) => {
      const app = await place.open(definition);
      return { near: app, far: app };
    };
    return {
      place,
      open,
      api: { home: place.home },
      ledger: () => ledgerOf(place.home, 'host/flow/shop'),
    };
  });
});
