// The types accept correct programs and reject wrong ones.

import { WatchError, mirror, watch, type WatchEvent } from 'spacegrid';

type Seat = { price: number };

function price(e: WatchEvent<Seat>): number | undefined {
  switch (e.op) {
    case 'snapshot': case 'written': case 'updated': case 'matched': case 'released':
      return e.value.price;
    case 'removed': case 'unmatched': case 'claimed':
      // @ts-expect-error a removal has no value
      e.value;
      return e.before?.price;
    case 'reset':
      return e.partition;
    case 'snapshot_end':
      return undefined;
    default:
      return e satisfies never;
  }
}

const seats = watch<Seat>([new URL('http://a'), 'http://b'], 'seats', {
  WebSocket,
  signal: AbortSignal.timeout(1),
  onState: (s) => s.state === 'reconnecting' && console.log(s.error.hint),
});
try {
  for await (const e of seats) price(e);
  for await (const all of mirror(watch<Seat>('http://a', 'seats', { from: seats.cursor }))) all.get('A1')?.price.toFixed();
} catch (error) {
  if (error instanceof WatchError) console.log(error.code);
}

// @ts-expect-error credit is a number
watch('http://a', 'seats', { credit: '1' });
