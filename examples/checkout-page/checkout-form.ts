// The checkout of ../checkout.ts, written by hand without XState. The paths of that chart test it.

export type Status = 'cart' | 'paying' | 'failed' | 'paid';
type Charge = (input: { attempt: number }) => Promise<unknown>;

const TIMEOUT_MS = 10_000;
const RETRY_DELAY_MS = 2000;
const MAX_ATTEMPTS = 3;

export class CheckoutForm {
  status: Status = 'cart';
  onChange = () => {};
  readonly #charge: Charge;
  #attempts = 0;
  #timer: ReturnType<typeof setTimeout> | undefined;
  /** The request whose reply still counts. */
  #request: Promise<unknown> | null = null;

  constructor(charge: Charge) {
    this.#charge = charge;
  }

  pay(): void {
    if (this.status !== 'cart') return;
    this.#attempt();
  }

  cancel(): void {
    if (this.status !== 'failed') return;
    this.#attempts = 0;
    this.#enter('cart');
  }

  #attempt(): void {
    this.#attempts += 1;
    this.#enter('paying');
    this.#timer = setTimeout(() => this.#fail(), TIMEOUT_MS);
    const request = this.#charge({ attempt: this.#attempts });
    this.#request = request;
    const isCurrent = () => this.#request === request;
    request.then(
      () => isCurrent() && this.#enter('paid'),
      () => isCurrent() && this.#fail(),
    );
  }

  #fail(): void {
    this.#enter('failed');
    if (this.#attempts < MAX_ATTEMPTS) this.#timer = setTimeout(() => this.#attempt(), RETRY_DELAY_MS);
  }

  #enter(status: Status): void {
    clearTimeout(this.#timer);
    this.#request = null;
    this.status = status;
    this.onChange();
  }
}
