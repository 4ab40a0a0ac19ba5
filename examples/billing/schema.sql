create table invoices (
  key text primary key,
  subscription text not null,
  number integer not null,
  due timestamptz not null,
  cents integer not null
);
