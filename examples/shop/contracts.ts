import { defineContract, Type } from 'skein/fleet';

export const Checkout = defineContract(
  'checkout',
  Type.Object({
    order: Type.String({ minLength: 1, maxLength: 100 }),
    item: Type.String(),
    card: Type.String(),
  }),
);
