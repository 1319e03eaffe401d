/**
 * The messages of the shop. `via` says how a purchase arrives, and `payer` what pays for it: a
 * step, or an SDK's tool.
 */
import { defineContract, Type } from 'skein/fleet';

const text = Type.String();
const purchase = Type.Object({ id: text, customer: text, depot: text, via: text, payer: text });

export const Purchase = defineContract('purchase', purchase, { orderingKey: 'customer' });
export const StablePurchase = defineContract('stable-purchase', purchase, {
  orderingKey: 'customer',
  stableKeys: true,
  result: text,
});
export const Quote = defineContract('quote', Type.Object({ id: text }), {
  orderingKey: 'id',
  result: text,
});
export const Shipment = defineContract('shipment', purchase, { orderingKey: 'depot' });
export const ListShipped = defineContract('list-shipped', Type.Object({ depot: text }), {
  orderingKey: 'depot',
  result: Type.Array(text),
});
export const Profile = defineContract(
  'profile',
  Type.Object({ user: text, secret: Type.Optional(text) }),
  {
    user: 'user',
    statePerUser: true,
    result: text,
  },
);

export const SUBJECT = 'purchases';
