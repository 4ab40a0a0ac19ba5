#!/usr/bin/env ruby
# The variant busy refuses every third request.
require 'json'

$stdout.sync = true
$stdin.each_line.with_index do |line, count|
  src, dest, body = JSON.parse(line).values_at('src', 'dest', 'body')
  reply = { type: "#{body['type']}_ok" }.merge(body.slice('echo'))
  reply = { type: 'error', code: 11 } if ARGV[0] == 'busy' && count % 3 == 2
  puts JSON.generate(src: dest, dest: src, body: reply.merge(in_reply_to: body['msg_id']))
end
